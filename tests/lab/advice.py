"""Person who does literally what the screen says next. docs/development/tests.md has the rules for it.

The advice is the last `next:` of the output. Its first sentence is followed, up to a "; or": every command and every
edit between backticks, in their order. Then the failed command runs again. Without a command or an edit, only a person
can act: the test says which words tell that person where to look, and what the person then does. "Run the same command
again" needs nothing else.
"""

import re
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from tests.lab.labs import current_test, host_identity
from tests.lab.stack import LabStack

UP = "pulumi up"
STATUS = "metalswarm status"
MOST = 3
"""Times that a person follows advice before giving up."""

FOLLOWED: list[str] = []
"""One line for each cured fault: test, steps, seconds, advice. The end of the test run shows them."""

_EDIT = re.compile(
    r"(set|remove) (`[^`]+`(?: and `[^`]+`)*) (?:again )?(?:in|from) (the inventory|the stack file|[\w/-]+\.yaml)"
)
_COMMAND = re.compile(r"`((?:pulumi|metalswarm|docker|rm|cp|make|\.venv/bin/python) [^`]*|pulumi)`")
_AGAIN = "run the same command again"
_OWN_WORDS = re.compile(r"`(pulumi (?:cancel|refresh|up)[^`]*)`")


def advice_of(output: str) -> str:
    """Return the last `next:` of an output; Pulumi's own advice if it has none; empty if there is no advice."""
    found = re.findall(r"^\s*next: (.+(?:\n\s{4,}\S.*)*)", output, re.MULTILINE)
    if found:
        return " ".join(str(found[-1]).split())
    own = _OWN_WORDS.findall(output)
    return f"`{own[-1]}`" if own else ""


def parts_of(advice: str) -> list[tuple[str, ...]]:
    """Split the first sentence of an advice into commands `(command,)` and edits `(verb, setting, file)`."""
    quiet = re.sub(r"`[^`]*`", lambda match: "x" * len(match[0]), advice)
    ends = [place for mark in (". ", "; or ") if (place := quiet.find(mark)) >= 0]
    sentence = advice[: min(ends, default=len(advice))]
    found = [(match.start(), match.groups()) for match in _COMMAND.finditer(sentence)]
    for match in _EDIT.finditer(sentence):
        verb, settings, file = match.groups()
        found += [(match.start(), (verb, setting, file)) for setting in settings.split("`")[1::2]]
    return [groups for _, groups in sorted(found)]


@dataclass
class Person:
    """Person at a workstation with a running stack.

    :ivar said: what the screen advised, in order.
    :ivar typed: answer to the question of a command: yes, or the value of a secret.
    """

    stack: LabStack
    said: list[str] = field(default_factory=list)
    seconds: float = 0.0
    typed: str = "yes\n"

    def __post_init__(self) -> None:
        self.stack._write()
        self.run("pulumi stack select dev")

    def run(self, command: str, *, timeout: float = 900) -> subprocess.CompletedProcess[str]:
        """Type a command in the project's folder. Questions are answered with `typed`."""
        variables = self.stack.project.variables
        path = f"{Path(sys.executable).parent}:{variables['PATH']}"
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.stack.project.folder,
            env={**variables, "PATH": path, "PULUMI_SKIP_CONFIRMATIONS": "true"},
            input=self.typed,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=timeout,
            check=False,
        )
        self.stack.said.append(done.stdout)
        return done

    def cure(
        self, command: str = UP, *, look: str = "", act: Callable[[], object] | None = None, steps: int | None = None
    ) -> list[str]:
        """Run a command until it succeeds, and follow the advice after each failure. Return the advice followed.

        :param look: words in an advice that only a person can follow.
        :param act: what that person does.
        :param steps: exact number of advices that the command needs; default: any up to :data:`MOST`.
        """
        self.stack._write()
        began = time.monotonic()
        followed: list[str] = []
        failed = self.run(command)
        while failed.returncode:
            advice = advice_of(failed.stdout)
            assert advice, f"no advice after `{command}`:\n{failed.stdout}"
            assert len(followed) < MOST, f"still fails after {followed}:\n{failed.stdout}"
            followed.append(advice)
            failed = self._follow(advice, look, act, failed.stdout) or self.run(command)
        self.seconds += time.monotonic() - began
        self.said += followed
        assert steps is None or len(followed) == steps, "\n".join([*followed, *self.stack.said[-4:]])
        return followed

    def follow(self, command: str) -> None:
        """Run a command that succeeds, and follow the advice at its end."""
        began = time.monotonic()
        done = self.run(command)
        assert done.returncode == 0, done.stdout
        advice = advice_of(done.stdout)
        assert advice, f"no advice after `{command}`:\n{done.stdout}"
        failed = self._follow(advice, "", None, done.stdout)
        assert failed is None, failed.stdout
        self.said.append(advice)
        self.seconds += time.monotonic() - began

    def _follow(
        self, advice: str, look: str, act: Callable[[], object] | None, output: str
    ) -> subprocess.CompletedProcess[str] | None:
        """Do what an advice says. Return the command that failed, whose own advice then counts."""
        parts = parts_of(advice)
        if not parts and not (act is None and advice.startswith(_AGAIN)):
            assert act, f"nothing to type in {advice!r}:\n{output}"
            assert look, "name the words that tell a person where to look"
            assert look in advice, f"{look!r} is not in {advice!r}:\n{output}"
            act()
        for part in parts:
            if len(part) == 3:
                self.edit(*part)
            elif (done := self.run(part[0])).returncode:
                return done
        return None

    def edit(self, verb: str, setting: str, file: str) -> None:
        """Set or remove a setting, written as `path.to.key: value`, in a file of the stack."""
        path, _, value = setting.partition(": ")
        *folders, key = path.split(".")
        place: dict[str, Any] = self.stack.fleet if file == "the stack file" else self.stack.inventory
        for name in folders:
            if name == "bmc" and isinstance(place.get(name), str):  # short for its address
                place[name] = {"address": place[name]}
            place = place.setdefault(name, {}) if verb == "set" else place[name]
        if verb == "set":
            assert value, f"no value in {setting!r}"
            place[key] = yaml.safe_load(value)
        else:
            del place[key]
        self.stack._write()

    def assert_cured(self) -> None:
        """Check that `pulumi preview` shows no change and `metalswarm status` is green."""
        preview = self.stack.preview().expect()
        assert set(preview.changes) == {"same"}, preview.output
        status = self.run(STATUS)
        assert status.returncode == 0, status.stdout
        assert "next:" not in status.stdout, status.stdout
        self.record()

    def record(self) -> None:
        """Add the advice followed to the report at the end of the test run."""
        advice = " | ".join(self.said) or "none needed"
        FOLLOWED.append(f"{current_test()[1]}: {len(self.said)} steps, {self.seconds:.0f} s: {advice}")

    def systems(self, *hosts: str) -> dict[str, str]:
        """Return the machine id of each host, which a reinstall changes."""
        return {host: host_identity(self.stack.lab, host)["machine id"] for host in hosts}
