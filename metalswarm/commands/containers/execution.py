"""A command in a container, as a shell line for its host."""

import secrets
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from metalswarm.commands.containers.listing import DOCKER, Container
from metalswarm.errors import InputError
from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class Execution:
    """One `docker exec`.

    :ivar stops_container: the host does so afterwards, even if the workstation is gone by then.
    """

    container: Container
    command: Sequence[str] = field(repr=False)
    variables: Mapping[str, str] = field(repr=False)
    stops_container: bool = False

    def prepare(self, ssh: Ssh, options: Sequence[str]) -> str:
        """Return the line. Variables go through a file in the host's memory, so that no process list shows them."""
        steps = []
        if self.stops_container:
            stop = shlex.join([*DOCKER, "stop", self.container.id]) + " >/dev/null 2>&1"
            steps += [shlex.join(["trap", stop, "EXIT"]), "trap 'exit 129' HUP"]
        if self.variables:
            path = f"/run/metalswarm-exec-{secrets.token_hex(8)}"
            ssh.write(path, "".join(f"{name}={value}\n" for name, value in self.variables.items()), mode=0o600)
            steps += [f"exec 3<{path}", f"rm {path}"]
            options = [*options, "--env-file=/dev/fd/3"]
        return "; ".join([*steps, shlex.join([*DOCKER, "exec", *options, self.container.id, *self.command])])


def read_variables(settings: Sequence[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Read the values of `--env`. A name without a value takes that of the environment, if it has one."""
    variables = {}
    for setting in settings:
        name, has_value, value = setting.partition("=")
        if has_value or name in environment:
            variables[name] = value if has_value else environment[name]
        if name.split() != [name] or "\n" in variables.get(name, ""):
            raise InputError([f"--env {name}: is not valid; allowed: NAME or NAME=VALUE, on one line"])
    return variables
