"""Edits that change one value in the text of a settings file, and nothing else."""

import random

import pytest
import yaml

from metalswarm.errors import SettingsError
from metalswarm.settings.writing.edit import change_values, has_value

STACK = """\
# Für den Schrank im Keller
config:
  metalswarm:fleet:
    pools:
      core: {cluster: blue, hosts: [n1, n2, n3]}   # managers
      web:
        cluster: blue
        hosts:
          - n4  # has the old fan
          # the next one came in May
          - n5
      spare: {purpose: free, hosts: [n6], power: off}

    # Only these
    clusters: {blue: {managers: [n1, n2, n3]}}
  metalswarm:seed:
    secure: v1:abc
"""
FLEET = ("config", "metalswarm:fleet")


def changed(path: str, value: object, text: str = STACK) -> list[str]:
    """Lines that the edit removes and adds."""
    new = change_values(text, {(*FLEET, *path.split("/")): value}, file="Pulumi.dev.yaml")
    old_lines, new_lines = text.splitlines(), new.splitlines()
    gone = [f"-{line.strip()}" for line in old_lines if line not in new_lines]
    return gone + [f"+{line.strip()}" for line in new_lines if line not in old_lines]


@pytest.mark.parametrize(
    ("path", "value", "lines"),
    [
        ("pools/web/hosts", ["n4", "n5", "n6"], ["+- n6"]),
        ("pools/web/hosts", ["n5"], ["-- n4  # has the old fan"]),
        ("pools/web/hosts", ["n7", "n5"], ["-- n4  # has the old fan", "+- n7  # has the old fan"]),
        (
            "pools/web/hosts",
            [],
            ["-hosts:", "-- n4  # has the old fan", "-- n5", "+hosts: []"],
        ),
        (
            "pools/spare/hosts",
            [],
            ["-spare: {purpose: free, hosts: [n6], power: off}", "+spare: {purpose: free, hosts: [], power: off}"],
        ),
        (
            "pools/spare/hosts",
            ["n6", "n5"],
            [
                "-spare: {purpose: free, hosts: [n6], power: off}",
                "+spare: {purpose: free, hosts: [n6, n5], power: off}",
            ],
        ),
        (
            "clusters/blue/managers",
            ["n1", "n4", "n3"],
            ["-clusters: {blue: {managers: [n1, n2, n3]}}", "+clusters: {blue: {managers: [n1, n4, n3]}}"],
        ),
        ("hosts/n4/hold", "dead: since Monday", ["+hosts:", '+n4: {hold: "dead: since Monday"}']),
        ("pools/more", {"purpose": "free", "hosts": ["n9"]}, ["+more: {purpose: free, hosts: [n9]}"]),
        ("pools/web/generation", 2, ["+generation: 2"]),
    ],
)
def test_an_edit_changes_only_its_value(path: str, value: object, lines: list[str]) -> None:
    assert changed(path, value) == lines


def test_several_edits_build_on_each_other() -> None:
    edits = {
        (*FLEET, "hosts", "n4", "hold"): "dead",
        (*FLEET, "hosts", "n4", "evict"): True,
        (*FLEET, "hosts", "n5", "hold"): "dead",
    }
    text = change_values(STACK, edits, file="Pulumi.dev.yaml")
    assert "    hosts:\n      n4: {hold: dead, evict: true}\n      n5: {hold: dead}\n  metalswarm:seed:" in text


def test_a_value_below_a_key_that_is_a_path_is_found() -> None:
    text = "pools.web.hosts: [n4]\npools: {spare: {hosts: [n5]}}\n"
    assert has_value(text, ("pools", "web", "hosts"))
    assert not has_value(text, ("pools", "core", "hosts"))
    edits = {("pools", "web", "hosts"): ["n4", "n5"], ("pools", "spare", "hosts"): []}
    assert change_values(text, edits, file="x") == "pools.web.hosts: [n4, n5]\npools: {spare: {hosts: []}}\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("hosts: [n1, # the first\n  n2, n3]\n", "hosts: [n1, # the first\n  n2]\n"),
        ("hosts: [n1,\n  n3, n2]\n", "hosts: [n1,\n  n2]\n"),
        ("hosts: [n1, n2, # good\n  n3]\n", "hosts: [n1, n2, # good\n  ]\n"),
        ("hosts:\n- n1\n- n2\n- n3", "hosts:\n- n1\n- n2\n"),
        ("hosts: [\n  n1,\n  n2,\n  n3,\n]\n", "hosts: [\n  n1,\n  n2,\n  \n]\n"),
        ("hosts: [ n1\n  , n2\n  , n3 ]\n", "hosts: [ n1\n  , n2\n ]\n"),
        ("hosts: [n1, n2, n3, n4, n5]\n", "hosts: [n1, n2]\n"),
        ("hosts: [n3, n1, n4, n2, ]\n", "hosts: [n1, n2, ]\n"),
        ("\ufeffhosts: [n1]\n", "\ufeffhosts: [n1, n2]\n"),
        ("# für\r\nhosts:\r\n  - n1\r\n", "# für\r\nhosts:\r\n  - n1\r\n  - n2\r\n"),
    ],
)
def test_lists_keep_their_layout(text: str, expected: str) -> None:
    assert change_values(text, {("hosts",): ["n1", "n2"]}, file="x") == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("hosts: [\n  n1,\n]\n", "hosts: []\n"),
        ("hosts: # of May\n  # old\n  - n1 # fan\npower: on\n", "hosts: [] # of May\n  # old\npower: on\n"),
    ],
)
def test_a_list_can_lose_its_last_item(text: str, expected: str) -> None:
    assert change_values(text, {("hosts",): []}, file="x") == expected


@pytest.mark.parametrize(
    "text",
    [
        "a: &all [n1]\nhosts: *all\n",
        "name: &n n1\nhosts: [*n, n2]\n",
        "hosts: {n1: {}}\n",
        "hosts: &all [n1]\nmanagers: *all\n",
        "hosts: [&n n1, n2]\nmanagers: [*n]\n",
        "hosts: [n1 # old\n  , n2]\n",
    ],
)
def test_what_others_share_is_left_alone(text: str) -> None:
    with pytest.raises(SettingsError, match="write `hosts: \\[n2\\]` into the file by hand"):
        change_values(text, {("hosts",): ["n2"]}, file="x")


def layouts(chance: random.Random, items: list[str]) -> str:
    """A file with a list, in one of the ways in which people write it."""
    if not items or chance.random() < 0.5:
        between = [chance.choice([", ", ",", ",\n  ", " , ", "\n  , ", ", # old\n  "]) for _ in items]
        end = chance.choice(["", ", ", ",\n"]) if items else ""
        written = "".join(item + gap for item, gap in zip(items, [*between[1:], end], strict=False))
        return f"first: 1\nhosts: [{chance.choice(['', ' ', chr(10) + '  '])}{written}] # für\nlast: [n1]\n"
    lines = [f"{chance.choice(['', '  # old' + chr(10)])}  - {item}{chance.choice(['', ' # für'])}\n" for item in items]
    return f"first: 1\nhosts:\n{''.join(lines)}# end\nlast: {{hosts: [n1]}}\n"


def test_a_list_gets_its_items_in_every_layout_and_the_rest_stays() -> None:
    chance = random.Random(1)
    for _ in range(500):
        items = [f"n{number}" for number in chance.sample(range(9), chance.randint(0, 5))]
        wanted = [item for item in items if chance.random() < 0.6] + [f"m{at}" for at in range(chance.randint(0, 2))]
        text = layouts(chance, items)
        assert yaml.safe_load(text)["hosts"] == items
        found = yaml.safe_load(change_values(text, {("hosts",): wanted}, file="x"))
        assert found == {**yaml.safe_load(text), "hosts": wanted}, text
