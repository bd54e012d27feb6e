"""The images that a Dockerfile uses, after `FROM` and `--from`."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from metalswarm.compose.syntax.variables import substitute

_CONTINUATION = re.compile(r"\\[ \t]*\n(?:[ \t]*(?:#.*)?\n)*")
_INSTRUCTION = re.compile(rf"[\s\ufeff]*(?:#.*|((?:{_CONTINUATION.pattern}|.)*))")
_HEREDOC = re.compile(r"""\d*<<-?(["']?)([\w.-]+)\1""")
_SOURCE = re.compile(r"""--(?:mount=(?:\S*[,"'])?)?from=([^,]+)""", re.IGNORECASE)


class Word(NamedTuple):
    """A text, and the place in the Dockerfile that it comes from."""

    text: str
    start: int
    end: int


@dataclass
class _Stage:
    name: str
    images: list[Word] = field(default_factory=list)
    stages: list[int] = field(default_factory=list)


def used_images(dockerfile: str, arguments: Mapping[str, str], target: str) -> list[Word]:
    """Return the images of the stages that the target needs, in the order of the file, with variables replaced."""
    stages = _read_stages(dockerfile, arguments)
    names = [stage.name for stage in stages]
    needed = {names.index(target.lower()) if target and target.lower() in names else len(stages) - 1}
    for number, stage in reversed([*enumerate(stages)]):
        if number in needed:
            needed.update(stage.stages)
    return [image for number, stage in enumerate(stages) if number in needed for image in stage.images]


def copied_paths(dockerfile: str) -> list[str]:
    """Return the paths and patterns that `COPY` and `ADD` take from the build's context."""
    paths = []
    for keyword, *words in ([word.text for word in line] for line in _instructions(dockerfile)):
        if keyword.upper() in ("COPY", "ADD") and not any(map(_SOURCE.match, words)):
            operands = [name for word in words if not word.startswith("--") and (name := word.strip('[]",'))]
            paths += [posixpath.normpath(source).lstrip("/") for source in operands[:-1]]
    return paths


def _read_stages(dockerfile: str, arguments: Mapping[str, str]) -> list[_Stage]:
    stages: list[_Stage] = []
    variables: dict[str, str] = {}
    for keyword, *words in _instructions(dockerfile):
        operands = [word for word in words if not word.text.startswith("--")]
        if keyword.text.upper() == "FROM" and operands:
            stages.append(_Stage(operands[2].text.lower() if operands[2:] else ""))
            _add_source(stages, operands[0], variables)
        elif keyword.text.upper() == "ARG" and not stages:
            for name, _, default in (word.text.partition("=") for word in words):
                variables[name] = arguments.get(name, _expanded(default, variables))
        elif stages:
            for source in _sources(words[: words.index(operands[0])] if operands else words):
                _add_source(stages, source, variables)
    return stages


def _sources(flags: list[Word]) -> Iterator[Word]:
    for flag in flags:
        if source := _SOURCE.match(flag.text):
            start = flag.start + source.start(1)
            yield Word(source[1], start, start + len(source[1]))


def _add_source(stages: list[_Stage], source: Word, variables: Mapping[str, str]) -> None:
    """Note that the last stage uses an earlier stage, or an image."""
    *earlier, stage = stages
    name = _expanded(source.text, variables)
    if numbers := [number for number, other in enumerate(earlier) if name.lower() in (other.name, str(number))]:
        stage.stages += numbers
    else:
        stage.images.append(source._replace(text=name))


def _expanded(text: str, variables: Mapping[str, str]) -> str:
    return substitute(re.sub("[\"']", "", text), variables)


def _instructions(dockerfile: str) -> Iterator[list[Word]]:
    """Yield the words of each instruction, without comments and here-documents."""
    position = 0
    while position < len(dockerfile) and (instruction := _INSTRUCTION.match(dockerfile, position)):
        start, position = instruction.start(1), instruction.end()
        text = _CONTINUATION.sub(lambda gap: " " * len(gap[0]), instruction[1] or "")
        words = [Word(word[0], start + word.start(), start + word.end()) for word in re.finditer(r"\S+", text)]
        for heredoc in filter(None, (_HEREDOC.fullmatch(word.text) for word in words)):
            if end := re.compile(rf"^\t*{re.escape(heredoc[2])}$", re.MULTILINE).search(dockerfile, position):
                position = end.end()
        if words:
            yield words
