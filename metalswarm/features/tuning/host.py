"""The kernel settings of a tuning profile on a host."""

from metalswarm.actions import Action, Verb
from metalswarm.cluster.hooks import RECORDS, fingerprint
from metalswarm.features.contract import OnHost
from metalswarm.features.tuning.plan import HOOK, Seen, kernel_values, lasting_files
from metalswarm.host.job import Job, run_job
from metalswarm.settings.spec import HookSpec

_RECORD = f"{RECORDS}/{HOOK}"
_ACCEPTED = "/var/lib/metalswarm/tuning-accepted"
# Prints a line for each pattern. The kernel shows the current one of several choices in brackets.
_READ = r"""
for pattern; do
  cat $pattern 2>/dev/null | sed 's/.*\[\(.*\)\].*/\1/' | sort -u | tr '\n' ' '
  echo
done
"""


class Host(OnHost[HookSpec, Seen]):
    def observe(self) -> Seen:
        paths = [*lasting_files(self.spec)] if self.spec else []
        read = self.ssh.read_all(_RECORD, _ACCEPTED, *paths)
        ran, accepted, *files = ((each or b"").decode(errors="replace") for each in read)
        known = dict(line.partition(" ")[::2] for line in accepted.splitlines())
        return Seen(ran.strip(), self._values(), known, dict(zip(paths, files, strict=True)))

    def apply(self) -> str:
        hook = self.spec or self.change.old
        assert hook
        self.ctx.run.record(Action(Verb.RUN_HOOK if self.spec else Verb.END_HOOK, self.host, HOOK))
        # A script that fails has changed some values, which the next update or the removal must not overlook.
        self.ssh.write(_RECORD, "begun\n", mode=0o644)
        script = hook.run if self.spec else hook.delete
        run_job(self.ctx, self.access, Job(f"hook-{HOOK}", script, hook.deadline, version=fingerprint(hook)))
        return ""

    def verify(self) -> None:
        if self.spec is None:
            self.ssh.remove(_ACCEPTED, _RECORD)
            return
        self.ssh.write(_ACCEPTED, "".join(f"{path} {value}\n" for path, value in self._values().items()), mode=0o600)
        self.ssh.write(_RECORD, fingerprint(self.spec) + "\n", mode=0o644)

    def _values(self) -> dict[str, str]:
        patterns = [*kernel_values(self.spec)] if self.spec else []
        lines = self.ssh.script(_READ, *patterns).stdout.splitlines() if patterns else []
        return {pattern: " ".join(line.split()) for pattern, line in zip(patterns, lines, strict=True)}
