"""The wrapper of runc on a host."""

from metalswarm.docker.runtime import bypassing_runtime, refuse_bypass
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import PlanRefused
from metalswarm.features.contract import OnHost
from metalswarm.features.one_writer.plan import PATH, SCRIPT, State, make_room, state_of
from metalswarm.ssh.session import Ssh


class Host(OnHost[bool, State]):
    _seen = State.MISSING

    def observe(self) -> State:
        if self.spec or self.change.expected:
            self._seen = read_state(self.ssh)
        is_bypassed = self.spec and self._seen is State.INSTALLED and bypassing_runtime(self.ssh, briefly=True)
        return State.BYPASSED if is_bypassed else self._seen

    def prepare(self) -> None:
        if self._seen is State.FOREIGN:
            raise PlanRefused(
                f"cannot install the wrapper of runc that keeps a second container from a bound volume, because {PATH} "
                f"{State.FOREIGN}",
                host=self.host,
                next_step=make_room(self.host),
            )

    def apply(self) -> str:
        (install if self.spec else uninstall)(self.ssh)
        return ""

    def verify(self) -> None:
        if self.spec:
            refuse_bypass(self.ssh, EngineSpec.of(self.ctx.fleet, self.host))


def install(ssh: Ssh) -> None:
    ssh.write(PATH, SCRIPT, mode=0o755)


def uninstall(ssh: Ssh) -> None:
    ssh.remove(PATH)


def read_state(ssh: Ssh) -> State:
    content = ssh.read(PATH)
    return state_of(content, is_executable=content is not None and is_executable(ssh))


def is_executable(ssh: Ssh) -> bool:
    return ssh.run(["test", "-x", PATH], check=False).rc == 0
