"""Shell scripts for hosts: a `.sh` file in a package, its revision, its runner and its typed result.

A script prints one fact on each line: the name of a field, a space, and the value.
"""

import hashlib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any, get_origin, get_type_hints

from metalswarm.errors import HostError, HostFault
from metalswarm.host.escape_codes import strip_escape_codes
from metalswarm.script_files import read_script

if TYPE_CHECKING:
    from metalswarm.ssh.process import Completed
    from metalswarm.ssh.session import Ssh


_NOT_FOUND = 127
_ERROR_LINES = 4
_LOGIN_IN_URL = re.compile(r"(?<=//)[^/@ ]*:[^/@ ]*@")
_REINSTALL = "run `pulumi up --refresh`, which installs the scripts of this release and their programs"


@dataclass(frozen=True)
class HostScript:
    """A script that runs as root. Its arguments are visible in the process list, so secrets go to `stdin`.

    :ivar installed: path of the host's own copy, which bash runs. Without one, each call sends the text to `sh -eu`.
    """

    name: str
    text: str
    installed: str = ""

    @classmethod
    def load(cls, package: str, name: str, *, installed: str = "") -> HostScript:
        return cls(name, read_script(package, name), installed)

    def call(self, ssh: Ssh, *arguments: str, stdin: bytes | str = "", timeout: float = 60) -> Completed:
        """Run the script, and leave its exit status to the caller."""
        if self.installed:
            return ssh.run(["bash", self.installed, *arguments], stdin=stdin, timeout=timeout, check=False)
        return ssh.script(self.text, *arguments, stdin=stdin, timeout=timeout, check=False)

    def run(
        self,
        ssh: Ssh,
        *arguments: str,
        what: str = "",
        next_step: str = "",
        stdin: bytes | str = "",
        timeout: float = 60,
    ) -> str:
        """Run the script, and return its output.

        :param what, next_step: for the error if it fails.
        """
        done = self.call(ssh, *arguments, stdin=stdin, timeout=timeout)
        if done.rc:
            raise self._failure(ssh, arguments, done, what, next_step)
        return done.stdout

    def ask[Result](
        self, ssh: Ssh, result: type[Result], *arguments: str, stdin: str = "", timeout: float = 60
    ) -> Result:
        """Run the script, and return its output as the dataclass `result`."""
        output = self.run(ssh, *arguments, stdin=stdin, timeout=timeout)
        try:
            return parse_result(result, output)
        except ValueError as error:
            raise HostError(
                f"{self._command(arguments)} gave an unexpected answer",
                fault=HostFault.COMMAND,
                host=ssh.access.host,
                seen=str(error),
                next_step=_REINSTALL,
            ) from error

    def _command(self, arguments: Sequence[str]) -> str:
        return shlex.join([self.name, *arguments])

    def _failure(self, ssh: Ssh, arguments: Sequence[str], done: Completed, what: str, next_step: str) -> HostError:
        command = self._command(arguments)
        failure = HostError(
            what or f"{command} failed with exit status {done.rc}",
            fault=HostFault.COMMAND,
            host=ssh.access.host,
            seen=_last_lines(done.stderr) or "it ended without an error message",
            next_step=next_step,
        )
        if self.installed:
            if done.rc == _NOT_FOUND:
                failure.next_step = _REINSTALL
            return failure
        try:
            ssh.checked(done, command)
        except HostError as diagnosed:
            if diagnosed.next_step:  # the session knows the cause: a full disk, or a refusal of sudo
                return diagnosed
        return failure


def revision_of(*texts: bytes | str) -> str:
    """Return a short name for these scripts and templates, which changes whenever one of them does."""
    return hashlib.sha256(b"\0".join(map(as_bytes, texts))).hexdigest()[:8]


def as_bytes(content: bytes | str) -> bytes:
    return content.encode() if isinstance(content, str) else content


def parse_result[Result](result: type[Result], output: str) -> Result:
    """Fill a dataclass from the output of a script. A field without a line, or with an empty value, keeps its default.

    A `bool` is "yes" or "no". A `tuple[str, ...]` has one line for each item.

    :raises ValueError: a line names no field, a value does not fit its type, or a field without a default is missing.
    """
    types = _field_types(result)  # type: ignore[arg-type]
    values: dict[str, list[str]] = {}
    for line in filter(None, output.split("\n")):
        name, _, value = line.partition(" ")
        if name not in types:
            raise ValueError(f"unknown line {line[:80]!r}")
        if value:
            values.setdefault(name, []).append(value)
    try:
        return result(**{name: _convert(name, types[name], texts) for name, texts in values.items()})
    except TypeError as error:
        raise ValueError(f"incomplete: {error}") from error


@cache
def _field_types(result: type) -> Mapping[str, Any]:
    return get_type_hints(result)


def _convert(name: str, kind: Any, texts: Sequence[str]) -> Any:
    if get_origin(kind) is tuple:
        return tuple(texts)
    if len(texts) > 1:
        raise ValueError(f"{len(texts)} lines for {name}")
    if kind == str | None:
        return texts[0]
    if kind is not bool:
        return kind(texts[0])
    if texts[0] not in ("yes", "no"):
        raise ValueError(f"{name} is {texts[0]!r} instead of yes or no")
    return texts[0] == "yes"


def _last_lines(stderr: str) -> str:
    text = _LOGIN_IN_URL.sub("", strip_escape_codes(stderr))
    return "; ".join(text.strip().splitlines()[-_ERROR_LINES:])
