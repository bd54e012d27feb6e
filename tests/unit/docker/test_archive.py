import io
import json
import tarfile
from pathlib import Path
from typing import Any

import pytest

from metalswarm.docker.archive import find_images
from metalswarm.docker.image import image_ids
from metalswarm.errors import InputError

DIGEST = "3f" * 32
RECORDED = Path(__file__).parents[2] / "recorded" / "images"


def archive(path: Path, mode: str = "w", **files: Any) -> str:
    with tarfile.open(path, mode) as out:
        for name, content in files.items():
            data = json.dumps(content).encode()
            entry = tarfile.TarInfo(f"{name}.json")
            entry.size = len(data)
            out.addfile(entry, io.BytesIO(data))
    return str(path)


@pytest.mark.parametrize("mode", ["w", "w:gz"])
@pytest.mark.parametrize("config", [f"{DIGEST}.json", f"blobs/sha256/{DIGEST}"])
def test_an_archive_names_its_images_and_their_ids_in_both_stores(tmp_path: Path, mode: str, config: str) -> None:
    index = {"manifests": [{"digest": "sha256:index"}]} if "blobs" in config else {}
    manifest = [{"Config": config, "RepoTags": ["shop:1", "shop:latest"]}, {"Config": "x.json", "RepoTags": None}]
    file = archive(tmp_path / "shop.tar", mode, manifest=manifest, **({"index": index} if index else {}))
    found = find_images(file)
    ids = {f"sha256:{DIGEST}", *(["sha256:index"] if index else [])}
    assert found.ids == {"shop:1": ids, "shop:latest": ids}
    with found.open() as parts:
        assert b"".join(parts) == Path(file).read_bytes()


def test_an_archive_names_the_configuration_that_all_engines_know(tmp_path: Path) -> None:
    inspected = json.loads((RECORDED / "containerd.json").read_text())
    content = {
        "architecture": "amd64",
        "os": "linux",
        "config": {key: value for key, value in inspected["Config"].items() if value},
        "rootfs": {"type": "layers", "diff_ids": inspected["RootFS"]["Layers"]},
    }
    manifest = [{"Config": f"{DIGEST}.json", "RepoTags": ["shop:4"]}]
    found = find_images(archive(tmp_path / "shop.tar", manifest=manifest, **{DIGEST: content}))
    assert found.ids["shop:4"] & image_ids(inspected)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ([{"Config": "x.json", "RepoTags": None}], "contains no image with a name"),
        ([], "contains no image with a name"),
        ([1], "is not an archive"),
        ({"a": 1}, "is not an archive"),
    ],
)
def test_an_archive_without_a_named_image_is_refused(tmp_path: Path, content: Any, words: str) -> None:
    with pytest.raises(InputError, match=words):
        find_images(archive(tmp_path / "odd.tar", manifest=content))


def test_a_missing_file_without_a_docker_command_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(InputError, match="no such file, and this machine has no docker command"):
        find_images("shop:1")
