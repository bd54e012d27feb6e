"""Types of the settings for programs."""

from tools.arguments import FILE, arguments


def test_they_are_those_of_the_schemas() -> None:
    assert FILE.read_text() == arguments(), "`python -m tools arguments` writes them anew"
