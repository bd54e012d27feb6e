"""The wrapper of runc on a host."""

from metalswarm.errors import PlanRefused
from metalswarm.features.contract import OnHost
from metalswarm.features.one_writer.plan import PATH, SCRIPT, State, make_room, state_of
from metalswarm.ssh.session import Ssh


class Host(OnHost[bool, State]):
    def observe(self) -> State:
        return read_state(self.ssh) if self.spec or self.change.expected else State.MISSING

    def prepare(self) -> None:
        if read_state(self.ssh) is State.FOREIGN:
            raise PlanRefused(
                f"cannot install the wrapper of runc that keeps a second container from a bound volume, because {PATH} "
                f"{State.FOREIGN}",
                host=self.host,
                next_step=make_room(self.host),
            )

    def apply(self) -> str:
        (install if self.spec else uninstall)(self.ssh)
        return ""


def install(ssh: Ssh) -> None:
    ssh.write(PATH, SCRIPT, mode=0o755)


def uninstall(ssh: Ssh) -> None:
    ssh.remove(PATH)


def read_state(ssh: Ssh) -> State:
    content = ssh.read(PATH)
    return state_of(content, is_executable=content is not None and is_executable(ssh))


def is_executable(ssh: Ssh) -> bool:
    return ssh.run(["test", "-x", PATH], check=False).rc == 0
