"""Shell in a terminal, as a person has it: commands ask their questions there, and get the answers that are typed."""

import re
from collections.abc import Mapping
from pathlib import Path

import pexpect

_PROMPT = r"status (\d+) > $"
_CONTROL = re.compile(r"\x1b(?:\[[0-9;?]*[A-Za-z]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[78=>])|\r")
_ENTER = "\r"


class Terminal:
    """Interactive bash in a folder. It ends with the `with` block, and so does what it runs."""

    def __init__(self, folder: Path, environment: Mapping[str, str]) -> None:
        self._shell = pexpect.spawn(
            "bash --norc --noprofile --noediting",
            cwd=folder,
            # Pulumi asks an xterm for its colours, and waits 5 s for the answer.
            env={**environment, "TERM": "screen", "PS1": "status $? > "},
            dimensions=(50, 400),
            encoding="utf-8",
        )
        self._shell.expect(_PROMPT)

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *error: object) -> None:
        self._shell.close()

    def type(self, line: str, answers: Mapping[str, str] | None = None, *, seconds: float = 300) -> str:
        """Type a command that succeeds, and return what the terminal shows until its end.

        :param answers: what to type at each question. The command must ask all of them.
        :param seconds: longest time without a question.
        """
        left, shown = dict(answers or {}), ""
        self._shell.send(line + _ENTER)
        while found := self._shell.expect([_PROMPT, pexpect.TIMEOUT, *map(re.escape, left)], timeout=seconds):
            assert found > 1, f"`{line}` has not ended:\n{_plain(shown + self._shell.before)}"
            shown += self._shell.before + self._shell.after
            self._shell.send(left.pop(list(left)[found - 2]) + _ENTER)
        shown = _plain(shown + self._shell.before)
        status = self._shell.match[1]
        assert status == "0", f"`{line}` ended with {status}:\n{shown}"
        assert not left, f"`{line}` did not ask {list(left)}:\n{shown}"
        return shown


def _plain(text: str) -> str:
    return _CONTROL.sub("", text)
