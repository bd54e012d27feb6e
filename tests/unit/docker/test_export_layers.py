"""The host's script follows a recipe, on files like those of the driver overlay2."""

import base64
import gzip
import hashlib
import json
import os
import subprocess
from pathlib import Path

from metalswarm.docker.export_layers import SplitLayer, recipe
from metalswarm.host.script import HostScript
from metalswarm.host.tar import pack_files

CONTENT = b"head one|padding|header|two end"
LOWER, UPPER = "sha256:" + "0" * 64, "sha256:" + hashlib.sha256(CONTENT).hexdigest()
CONFIG = json.dumps({"rootfs": {"diff_ids": [LOWER, UPPER]}}).encode()


def segment(content):
    return {"type": 2, "payload": base64.b64encode(content).decode()}


ENTRIES = [
    segment(b"head "),
    {"type": 1, "name": "./-a 'b'\n", "size": 3},
    segment(b"|padding|"),
    {"type": 1, "name": "a whiteout"},
    segment(b"header|"),
    {"type": 1, "name_raw": base64.b64encode(b"../../two").decode(), "size": 3},
    segment(b" end"),
]
LAYER = SplitLayer("cache", gzip.compress("\n".join(map(json.dumps, ENTRIES)).encode()))


def export(root, layers, second="two"):
    files = root / "overlay2/cache/diff"
    files.mkdir(parents=True)
    (files / "-a 'b'\n").write_text("one")
    (files / "two").write_text(second)
    script = 'docker() { echo "$ROOT"; }\n' + HostScript.load("metalswarm.docker", "layers.sh").text
    packed = gzip.compress(pack_files(recipe(CONFIG, ["shop:2"], layers)))
    variables = {**os.environ, "ROOT": str(root)}
    done = subprocess.run(["sh", "-c", script, "sh", "export"], input=packed, env=variables, capture_output=True)
    assert (files / "two").read_text() == second
    return None if done.returncode else Path(done.stdout.decode().strip())


def test_the_archive_has_only_the_upper_layer(tmp_path):
    directory = export(tmp_path, {UPPER: LAYER})
    (image,) = json.loads((directory / "manifest.json").read_text())
    lower, upper = (directory / path for path in image["Layers"])
    assert (lower.exists(), upper.read_bytes(), image["RepoTags"]) == (False, CONTENT, ["shop:2"])
    assert sorted(path.name for path in directory.iterdir()) == ["blobs", "config.json", "manifest.json"]


def test_an_image_without_a_new_layer_has_its_configuration(tmp_path):
    assert (export(tmp_path, {}) / "config.json").read_bytes() == CONFIG


def test_a_changed_file_fails_the_export_and_leaves_nothing(tmp_path):
    assert export(tmp_path, {UPPER: LAYER}, second="owt") is None
    assert [*(tmp_path / "tmp").iterdir()] == []
