"""The Pulumi CLI that runs the engine: its arguments, the environment of its shell, and questions to it.

The engine tells a plugin neither the command nor the stack's organisation.
"""

import re
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import dropwhile, pairwise

# The engine passes its address to each plugin as the last argument, and launchers pass it on.
_ADDRESS = re.compile(r"127\.0\.0\.1:\d+")
_DESTROY = ("destroy", "down", "dn")
# Before the command, every other flag without `=` takes the next argument as its value.
_SWITCHES = (
    "--disable-integrity-checking",
    "--emoji",
    "--fully-qualify-stack-names",
    "--logflow",
    "--logtostderr",
    "--non-interactive",
    "-Q",
    "-e",
)


@dataclass(frozen=True)
class CliProcess:
    """A running Pulumi CLI.

    :ivar program: path of its executable.
    :ivar arguments: those after the program's name.
    :ivar path: PATH as the shell has it. The CLI changes it for its child processes.
    """

    program: str
    arguments: Sequence[str]
    path: str | None = None
    pid: int = field(default=0, compare=False)

    @property
    def command(self) -> str:
        """The subcommand, such as `up`; empty without one."""
        words = iter(self.arguments)
        for word in words:
            if not word.startswith("-"):
                return word
            if "=" not in word and word not in _SWITCHES and (word.startswith("--") or len(word) == 2):
                next(words, "")
        return ""

    @property
    def is_destroy(self) -> bool:
        return self.command in _DESTROY

    @property
    def stack(self) -> str:
        """The value of `--stack`; empty without one."""
        found = ""
        for before, word in pairwise(("", *self.arguments)):
            if before == "--stack" or re.fullmatch(r"-[dfry]*s", before):
                found = word
            elif joined := re.fullmatch(r"(?:--stack=|-[dfry]*s=?)(.+)", word):
                found = joined[1]
        return found


@cache
def find_cli() -> CliProcess | None:
    """Return the process that has started this plugin, or the language host of this program. Its name is irrelevant.

    None if it cannot be found or read.
    """
    import psutil

    def is_plugin(process: psutil.Process) -> bool:
        return any(map(_ADDRESS.fullmatch, process.cmdline()[-1:]))

    try:
        own = psutil.Process()
        from_plugin = dropwhile(lambda process: not is_plugin(process), (own, *own.parents()))
        cli = next(dropwhile(is_plugin, from_plugin), None)
        return cli and CliProcess(cli.exe(), tuple(cli.cmdline()[1:]), cli.environ().get("PATH"), cli.pid)
    except psutil.Error, OSError:
        return None


def may_update() -> bool:
    """Return False in `pulumi refresh` and `pulumi destroy`, which run the program but apply none of its settings."""
    cli = find_cli()
    return not (cli and (cli.is_destroy or cli.command == "refresh"))


def ask_pulumi(*arguments: str, seconds: float = 60) -> str:
    """Return the output of a command that changes nothing.

    :raises OSError: there is no Pulumi CLI.
    :raises subprocess.SubprocessError: the command failed, or did not end in time.
    """
    running = find_cli()
    command = [shutil.which("pulumi") or (running.program if running else "pulumi"), *arguments, "--non-interactive"]
    return subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=True).stdout
