"""Questions to the Pulumi CLI, for what the engine does not tell a provider."""

import shutil
import subprocess

from metalswarm.runtime.command import cli_process


def ask_pulumi(*arguments: str, seconds: float = 60) -> str:
    """Return the output of a command that changes nothing.

    :raises OSError: there is no Pulumi CLI.
    :raises subprocess.SubprocessError: the command failed, or did not end in time.
    """
    running = cli_process.find_cli()
    command = [shutil.which("pulumi") or (running.program if running else "pulumi"), *arguments, "--non-interactive"]
    return subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=True).stdout
