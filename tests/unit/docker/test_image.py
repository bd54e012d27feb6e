"""One image has one configuration on all engines, whatever ID their image stores give it.

`tests/recorded/images` has the answers of two Docker Engines 26.1.5 about an image that one loaded from the other.
"""

import copy
import json
from pathlib import Path
from typing import Any

import pytest

from metalswarm.docker.archive import LocalImages, find_images
from metalswarm.docker.image import image_ids
from metalswarm.swarm.image_supply.images import _Push

RECORDED = Path(__file__).parents[2] / "recorded" / "images"
STORES = {name: json.loads((RECORDED / f"{name}.json").read_text()) for name in ("classic", "containerd")}


class Engine:
    """An engine that has the image under its name."""

    def __init__(self, inspected: dict[str, Any]) -> None:
        self.inspected = inspected

    def image_ids(self, name: str) -> frozenset[str]:
        return image_ids(self.inspected) if name in self.inspected["RepoTags"] else frozenset()


def has(images: LocalImages, inspected: dict[str, Any]) -> bool:
    ctx: Any = None
    engine: Any = Engine(inspected)
    return _Push(ctx, images)._has(engine)


@pytest.fixture(params=STORES)
def local(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalImages:
    """The image in the Docker daemon of this machine, which has either store."""
    docker = tmp_path / "docker"
    docker.write_text(f"#!/bin/sh\ncat <<'END'\n{json.dumps(STORES[request.param])}\nEND\n")
    docker.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return find_images("shop:4")


@pytest.mark.parametrize("store", STORES)
def test_a_host_with_another_image_store_needs_no_second_copy(local: LocalImages, store: str) -> None:
    assert STORES["classic"]["Id"] != STORES["containerd"]["Id"]
    assert has(local, STORES[store])


def test_an_engine_that_omits_empty_fields_has_the_same_image(local: LocalImages) -> None:
    """Docker 29 does, and it copies an image from the classic store under a new manifest."""
    newer = copy.deepcopy(STORES["containerd"])
    newer["Config"] = {key: value for key, value in newer["Config"].items() if value}
    newer["Id"] = "sha256:another-manifest"
    assert has(local, newer)


@pytest.mark.parametrize(
    ("key", "value"),
    [("Config", {"Cmd": ["/bin/other"]}), ("RootFS", {"Layers": ["sha256:other"]}), ("RootFS", {}), ("RepoTags", [])],
    ids=["command", "layer", "unknown layers", "name"],
)
def test_a_host_with_another_image_gets_the_new_one(local: LocalImages, key: str, value: Any) -> None:
    assert not has(local, {**STORES["classic"], "Id": "sha256:other", key: value})
