"""Package sources that fail beside one that works, with real apt and a repository on loopback."""

import functools
import hashlib
import http.server
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from metalswarm.errors import HostError
from metalswarm.host.package_managers import Apt, parse_madison, source_failures
from metalswarm.host.packages import choose
from metalswarm.wait import Run
from tests.unit.host.replay import Replay

_APT = """Dir "{folder}";
Dir::State::status "{folder}/status";
APT::Architecture "amd64";
APT::Sandbox::User "root";
Acquire::Languages "none";
Acquire::Retries "0";
Acquire::http::Proxy "DIRECT";
"""


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *args: object) -> None:
        pass


class Debian(Replay):
    """A host whose apt has its own folder, and the sources that a test gives it."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        for name in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt"):
            (folder / name).mkdir(parents=True)
        (folder / "status").touch()
        (folder / "apt.conf").write_text(_APT.format(folder=folder))
        for tool in ("apt-get", "apt-cache"):
            self.program(tool, f'#!/bin/sh\nAPT_CONFIG={folder}/apt.conf exec /usr/bin/{tool} "$@"\n')

    def sources(self, *addresses: str) -> None:
        lines = [f"deb [trusted=yes] {address}\n" for address in addresses]
        (self.folder / "etc/apt/sources.list").write_text("".join(lines))


def publish(folder: Path, version: str) -> None:
    """Write a repository that offers the package `engine`."""
    folder.mkdir(exist_ok=True)
    digest = hashlib.sha256(b"").hexdigest()
    (folder / "Packages").write_text(
        f"Package: engine\nVersion: {version}\nArchitecture: all\nFilename: ./engine.deb\nSize: 0\nSHA256: {digest}\n"
    )


@pytest.fixture
def web(tmp_path: Path) -> Iterator[str]:
    """Serve `own` and `other`, which offer versions 1.0 and 2.0."""
    publish(tmp_path / "own", "1.0")
    publish(tmp_path / "other", "2.0")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=str(tmp_path)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.fixture
def dead() -> Iterator[str]:
    """Give the address of a server that refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.2", 0))
        yield f"http://127.0.0.2:{held.getsockname()[1]}"


@pytest.mark.parametrize("foreign", ["{dead}/x stable main", "{web}/gone stable main", "{web}/gone ./"])
def test_a_foreign_source_that_fails_is_named_and_the_package_is_found(
    web: str, dead: str, foreign: str, tmp_path: Path
) -> None:
    host, told = Debian(tmp_path / "host"), list[str]()
    foreign = foreign.format(web=web, dead=dead)
    host.sources(f"{web}/own ./", foreign)
    assert Apt(host.ssh).available("engine", Run(progress=told.append).deadline(60), "1.*") == ("1.0",)
    (line,) = told
    assert "n1: continuing without package sources that fail: " in line
    assert foreign.split()[0] in line


def test_a_package_whose_own_source_fails_is_waited_for(web: str, dead: str, tmp_path: Path) -> None:
    host = Debian(tmp_path / "host")
    host.sources(f"{web}/own ./", f"{dead} ./")
    with pytest.raises(HostError, match=f"{dead}.*Connection refused"):
        Apt(host.ssh).available("engine", Run().deadline(1), "2.*")


def test_the_old_list_of_a_source_that_fails_does_not_count(web: str, tmp_path: Path) -> None:
    host = Debian(tmp_path / "host")
    host.sources(f"{web}/own ./", f"{web}/other ./")
    apt = Apt(host.ssh)
    assert apt.available("engine", Run().deadline(60)) == ("2.0", "1.0")
    (tmp_path / "other" / "Packages").unlink()
    assert apt.available("engine", Run().deadline(60)) == ("1.0",)


# Errors of apt 2.6.
EXPIRED = "Release file for http://x.example/old/dists/stable/Release is expired (invalid since 5d 7s)."
UNSIGNED = "The repository 'http://x.example/new stable Release' is not signed."


def test_errors_of_sources_are_told_from_others() -> None:
    some = "E: Some index files failed to download. They have been ignored, or old ones used instead.\n"
    assert source_failures(f"W: old key\nE: {EXPIRED}\nE: {UNSIGNED}\n{some}") == (EXPIRED, UNSIGNED)
    locked = "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 812 (apt-get)\n"
    assert source_failures(f"E: {EXPIRED}\n{locked}") == ()
    assert source_failures("E: Malformed entry 1 in list file /etc/apt/sources.list (Component)\n") == ()


def test_versions_of_sources_that_fail_are_left_out() -> None:
    listed = "\n".join(
        f" engine | {version} | http://x.example/{source} amd64 Packages"
        for version, source in (("4", "old stable/main"), ("3", "new stable/main"), ("2", "new stable-updates/main"))
    )
    assert parse_madison(listed, (EXPIRED, UNSIGNED)) == ("2",)


def with_backports(web: str, folder: Path) -> Debian:
    """Return a host that has version 2.0 in a source like Debian's backports."""
    index = (folder / "other" / "Packages").read_bytes()
    (folder / "other" / "Release").write_text(
        "Suite: stable-backports\nDate: Thu, 01 Jan 1970 00:00:00 UTC\nNotAutomatic: yes\nButAutomaticUpgrades: yes\n"
        f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages\n"
    )
    host = Debian(folder / "host")
    host.sources(f"{web}/own ./", f"{web}/other ./")
    return host


@pytest.mark.parametrize(
    ("pin", "glob", "version"),
    [
        ("", "*", "1.0"),
        ("", "?.0", "1.0"),
        ("", "2.*", "2.0"),
        ("release a=stable-backports\nPin-Priority: 990", "*", "2.0"),
        ("version 1.0\nPin-Priority: -1", "*", "2.0"),
        ("version *\nPin-Priority: -1", "*", None),
    ],
)
def test_backports_are_taken_only_on_request(web: str, tmp_path: Path, pin: str, glob: str, version: str) -> None:
    host = with_backports(web, tmp_path)
    if pin:
        (host.folder / "etc/apt/preferences.d/engine").write_text(f"Package: engine\nPin: {pin}\n")
    assert choose(Apt(host.ssh).available("engine", Run().deadline(60), glob), glob) == version


def test_a_backport_does_not_replace_a_source_that_fails(web: str, tmp_path: Path) -> None:
    apt = Apt(with_backports(web, tmp_path).ssh)
    assert apt.available("engine", Run().deadline(60)) == ("1.0",)
    (tmp_path / "own" / "Packages").unlink()
    with pytest.raises(HostError, match="/own/"):
        apt.available("engine", Run().deadline(1))
