"""A machine without Docker Compose gets it. A local server stands in for Docker's releases."""

import hashlib
import os
import platform
import threading
from collections.abc import Iterator
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from metalswarm.compose.projects import program
from metalswarm.compose.projects.program import downloaded_compose, find_compose
from metalswarm.project import official_compose
from metalswarm.project.official_compose import provide_compose
from tests.unit.compose.projects import db, prepare, services

PATH = os.environ["PATH"]
PROGRAM = b"#!/bin/sh\necho --no-path-resolution\n"


@pytest.fixture
def release(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Give the path of the file that the server offers, on a machine without Docker Compose."""
    (tmp_path / "releases").mkdir()
    monkeypatch.setenv("METALSWARM_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(program, "_PLUGINS", ())
    find_compose.cache_clear()
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path / "releases")) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setattr(official_compose, "_URL", f"http://127.0.0.1:{server.server_port}/{{}}")
        yield tmp_path / "releases/compose"
        server.shutdown()
    find_compose.cache_clear()


def pin(monkeypatch: pytest.MonkeyPatch, content: bytes) -> None:
    build = ("compose", hashlib.sha256(content).hexdigest())
    monkeypatch.setattr(official_compose, "_BUILDS", {(platform.system(), platform.machine()): build})


def test_it_is_downloaded_once(release: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture) -> None:
    release.write_bytes(PROGRAM)
    pin(monkeypatch, PROGRAM)
    provide_compose()
    assert find_compose() == str(downloaded_compose())
    assert "downloading Docker Compose" in capsys.readouterr().err
    provide_compose()
    assert not capsys.readouterr().err


def test_the_download_reads_a_stack(compose_bin: Path, release: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    release.symlink_to(compose_bin)
    pin(monkeypatch, compose_bin.read_bytes())
    provide_compose()
    monkeypatch.setenv("PATH", PATH)
    assert find_compose() == str(downloaded_compose())
    assert "ports" not in services(prepare(release.parent, db("ports: ['127.0.0.1:5432:5432']")))["db"]


@pytest.mark.parametrize(("content", "told"), [(PROGRAM + b"#", "is not the file that Docker"), (None, "404")])
def test_a_failed_download_leaves_nothing_and_names_the_other_way(
    release: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture, content: bytes | None, told: str
) -> None:
    if content:
        release.write_bytes(content)
    pin(monkeypatch, PROGRAM)
    provide_compose()
    said = capsys.readouterr().err
    assert told in said
    assert "install Docker Compose 2.26 or newer" in said
    assert not [*downloaded_compose().parent.iterdir()]
