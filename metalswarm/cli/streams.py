"""Standard output and standard error of the command line, which pass the mask for secrets."""

import sys
from collections.abc import Collection, Sequence
from io import StringIO, TextIOWrapper

import typer

from metalswarm.masking import masked

# These commands print a secret on request, or pass on the output of a container or a host.
_VERBATIM = ("console", "consul", "demo", "exec", "lab", "logs", "run", "ssh", "volume password")


class _Masked(TextIOWrapper):
    def __init__(self, stream: TextIOWrapper) -> None:
        stream.flush()
        buffering = {"line_buffering": stream.line_buffering, "write_through": stream.write_through}
        super().__init__(stream.buffer, stream.encoding, stream.errors, None, **buffering)

    def write(self, text: str) -> int:
        super().write(masked(text))
        return len(text)

    def close(self) -> None:
        """Leave the buffer open for the original stream."""
        self.flush()


def prepare_streams(arguments: Sequence[str]) -> None:
    is_verbatim = any(" ".join(arguments[:words]) in _VERBATIM for words in (1, 2))
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is None:  # closed by the caller, as with `>&-`
            setattr(sys, name, StringIO())
        elif isinstance(stream, TextIOWrapper):
            # A file name may have bytes that are no text.
            stream.reconfigure(errors="backslashreplace")
            if not (is_verbatim and name == "stdout"):
                setattr(sys, name, _Masked(stream))


def exit_on_failures(failures: Collection[object]) -> None:
    """Print the failures to standard error, and end the command with exit code 1 if there is one."""
    for failure in failures:
        typer.echo(str(failure), err=True)
    if failures:
        raise typer.Exit(1)
