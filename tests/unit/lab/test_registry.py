"""Registry of the lab, read over HTTP as an engine reads it."""

import gzip
import hashlib
import io
import shutil
import subprocess
import tarfile
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import httpx
import pytest

from lab import mirror
from lab.registry import MANIFEST, write_registry
from lab.spec import LabError

pytestmark = pytest.mark.skipif(shutil.which("dpkg-deb") is None, reason="dpkg-deb is not on this machine")

PROGRAM = "#!/bin/sh\nprintf 'busybox\\nhttpd\\nsh\\n'\n"


@pytest.fixture
def registry(tmp_path: Path) -> Iterator[httpx.Client]:
    tree = tmp_path / "tree"
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN" / "control").write_text(
        "Package: busybox-static\nVersion: 1:1.37.0-6\nArchitecture: amd64\n"
        "Maintainer: nobody <n@example.org>\nDescription: a thing\n"
    )
    program = tree / "usr" / "bin" / "busybox"
    program.parent.mkdir(parents=True)
    program.write_text(PROGRAM)
    program.chmod(0o755)
    package = tmp_path / "busybox-static_1.1.37.0-6_amd64.deb"
    subprocess.run(["dpkg-deb", "--build", str(tree), str(package)], check=True, capture_output=True)
    write_registry(tmp_path / "www", tmp_path)
    with mirror._Server(("127.0.0.1", 0), partial(mirror._Handler, directory=str(tmp_path / "www"))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with httpx.Client(base_url=f"http://127.0.0.1:{server.server_port}/v2/", trust_env=False) as client:
            yield client
        server.shutdown()


@pytest.mark.parametrize("tag", ["latest", "1", "1.37", "1.37.0"])
def test_an_engine_can_pull_busybox(registry: httpx.Client, tag: str) -> None:
    assert registry.get("").status_code == 200
    found = registry.get(f"library/busybox/manifests/{tag}")
    assert found.headers["content-type"] == found.json()["mediaType"] == MANIFEST
    digest = f"sha256:{hashlib.sha256(found.content).hexdigest()}"
    assert registry.get(f"library/busybox/manifests/{digest}").content == found.content
    parts = []
    for described in (found.json()["config"], *found.json()["layers"]):
        parts.append(registry.get(f"library/busybox/blobs/{described['digest']}").content)
        assert described["size"] == len(parts[-1])
        assert described["digest"] == f"sha256:{hashlib.sha256(parts[-1]).hexdigest()}"
    layer = gzip.decompress(parts[1])
    assert f"sha256:{hashlib.sha256(layer).hexdigest()}" in parts[0].decode()
    with tarfile.open(fileobj=io.BytesIO(layer)) as root:
        assert root.getnames() == ["bin/busybox", "bin/httpd", "bin/sh"]
        assert root.extractfile("bin/sh").read().decode() == PROGRAM


def test_packages_without_busybox_are_an_error(tmp_path: Path) -> None:
    with pytest.raises(LabError, match="no busybox-static"):
        write_registry(tmp_path / "www", tmp_path)
