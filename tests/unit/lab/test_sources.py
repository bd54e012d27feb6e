"""Choice of the apt sources for the hosts' base system."""

from lab.sources import DebianSource, choose_source
from lab.spec import System

DEBIAN = "http://a.example/debian|bookworm|main\n"
UPDATES = "http://a.example/debian|bookworm-updates|main\nhttp://b.example/sec|bookworm-security|main\n"
OTHERS = "https://c.example/tool|nodistro|main\nhttp://a.example/debian|bookworm|contrib\n"


def test_the_suite_with_its_updates_and_nothing_else() -> None:
    source = choose_source(OTHERS + DEBIAN + UPDATES, System.DEBIAN_12)
    assert source == DebianSource(
        "http://a.example/debian",
        "bookworm",
        ("deb http://a.example/debian bookworm-updates main", "deb http://b.example/sec bookworm-security main"),
    )
    assert source.lines.splitlines()[0] == "deb http://a.example/debian bookworm main"


def test_the_archives_of_this_machine_have_other_releases() -> None:
    source = choose_source(OTHERS + DEBIAN + UPDATES, System.DEBIAN_13)
    assert source == DebianSource(
        "http://a.example/debian",
        "trixie",
        ("deb http://a.example/debian trixie-updates main", "deb http://b.example/sec trixie-security main"),
    )


def test_a_listed_release_counts_before_others() -> None:
    listed = DEBIAN + "http://new.example/debian|trixie|main\n"
    assert choose_source(listed, System.DEBIAN_13) == DebianSource("http://new.example/debian", "trixie")
    assert choose_source(listed, System.DEBIAN_12) == DebianSource("http://a.example/debian", "bookworm")


def test_a_suite_listed_twice_counts_once() -> None:
    once, twice = (choose_source(DEBIAN + UPDATES * times, System.DEBIAN_12) for times in (1, 2))
    assert once == twice


def test_old_style_security_suite() -> None:
    source = choose_source(DEBIAN + "http://b.example/sec|bookworm/updates|main\n", System.DEBIAN_12)
    assert source is not None
    assert source.updates == ("deb http://b.example/sec bookworm/updates main",)


def test_none_without_debian() -> None:
    assert choose_source(OTHERS, System.DEBIAN_13) is None
    assert choose_source("", System.DEBIAN_12) is None
