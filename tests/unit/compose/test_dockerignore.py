"""A build gets no file that Docker leaves out. The witness is Docker's own library, moby/patternmatcher."""

import json
import random
import subprocess
from itertools import product
from pathlib import Path

import pytest

from metalswarm.compose.builds.checkout import Checkout
from metalswarm.compose.builds.context import BuildContext
from metalswarm.compose.builds.ignore import IgnoreRules
from tools.gobuild import go_program

pytestmark = pytest.mark.integration

DIRECTORIES = ["a", "ab", "a/a", "a/b", "ab/b", "a/b/a"]
FILES = [f"{directory}/{name}".lstrip("/") for directory, name in product(["", *DIRECTORIES], ["k.pem", "b+", "[a]"])]
NAMES = ["a", "a", "a", "b", "b", "ab", "k.pem", "b+", "\\[a\\]", "a/../b", "./a"]
PARTS = [*NAMES, "*", "*", "**", "**", "*.pem", "**.pem", "a*", "a**", "**b", "a**b", "?", "?b", "[^a]", "[a-b]*"]


def random_line(chance: random.Random) -> str:
    pattern = "/".join(chance.choices(PARTS, k=chance.choice([1, 1, 2, 2, 3])))
    start = chance.choice(["", "", "", "!", "!", "!", "/", "!/", "./", "! ", " ", "#"])
    return start + pattern + chance.choice(["", "", "", "/", " "])


def test_generated_rules_leave_out_what_dockers_builders_or_its_manual_leave_out(tmp_path, monkeypatch):
    monkeypatch.setattr("metalswarm.compose.builds.context.read_checkout", lambda directory: Checkout())
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    chance = random.Random(95)
    rule_sets = [[random_line(chance) for _ in range(chance.randint(1, 5))] for _ in range(1000)]
    question = json.dumps({"Paths": [*DIRECTORIES, *FILES], "Files": ["\n".join(lines) for lines in rule_sets]})
    witness = go_program(Path(__file__).with_name("patternmatcher"), ".", "0.6.1")
    output = subprocess.run([witness], input=question, capture_output=True, text=True, check=True).stdout
    answers = [*map(json.loads, output.splitlines())]

    assert sum(bool({*answer["Walked"]} - {*answer["Documented"]}) for answer in answers) > 10
    for lines, answer in zip(rule_sets, answers, strict=True):
        wanted = {*FILES} - {*answer["Walked"], *answer["Documented"]}
        assert {*BuildContext.read(tmp_path, IgnoreRules(lines)).files} == wanted, lines
