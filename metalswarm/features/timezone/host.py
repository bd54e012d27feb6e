"""The values in `settings` on a host."""

from metalswarm.errors import HostError, HostFault
from metalswarm.features.contract import OnHost
from metalswarm.features.timezone.plan import Values
from metalswarm.settings.models.host_settings import SETTINGS


class Host(OnHost[Values, Values]):
    def observe(self) -> Values:
        if not self.spec:
            return {}
        # `echo` makes one line of each value. Without `set -f`, a `*` in it would become names of files.
        done = self.ssh.script(
            "\n".join(["set -f", *(f"value=$({SETTINGS[name].read}); echo $value" for name in self.spec)])
        )
        return dict(zip(self.spec, done.stdout.splitlines(), strict=True))

    def apply(self) -> str:
        for name, value in (self.spec or {}).items():
            done = self.ssh.script(SETTINGS[name].change, value, check=False)
            if done.rc:
                raise HostError(
                    f"its {name} cannot be changed to {value}",
                    fault=HostFault.COMMAND,
                    host=self.host,
                    seen=(done.stderr or done.stdout).strip(),
                    next_step=f"correct `settings.{name}` of the pool or of the whole stack in the stack file; "
                    f"allowed is {SETTINGS[name].allowed}",
                )
        return ""
