"""The files that a build gets, the hosts and layers of its delivery, and the images that are removed."""

from pathlib import Path

import pytest

from metalswarm.compose.builds.context import BuildContext
from metalswarm.compose.builds.ignore import IgnoreRules
from metalswarm.deployment.builds.plan import hosts_by_architecture, surplus_images
from metalswarm.docker.layers import Layer, StoredLayers
from metalswarm.model.node import Node

FILES = {"a.md", "b.py", "doc/c.md", "doc/old/d.md", "src/doc/e.py"}


@pytest.mark.parametrize(
    ("rules", "ignored"),
    [
        ("*.md", "a.md"),
        ("**/*.md", "a.md doc/c.md doc/old/d.md"),
        ("**.py", "b.py src/doc/e.py"),
        ("doc", "doc/c.md doc/old/d.md"),
        ("# a.md;; /doc/old/ ;./b.py", "doc/old/d.md b.py"),
        ("*/doc", "src/doc/e.py"),
        ("doc/**;!doc/old/d.md", "doc/c.md"),
        ("*;!**/*.py", "a.md doc/c.md doc/old/d.md"),
        ("*;!doc;doc/old", "a.md b.py doc/old/d.md src/doc/e.py"),
        ("!a.md;a.md", "a.md"),
        ("[^a].??", "b.py"),
    ],
)
def test_dockerignore(tmp_path: Path, rules: str, ignored: str) -> None:
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert FILES - {*BuildContext.read(tmp_path, IgnoreRules(rules.split(";"))).files} == {*ignored.split()}


def test_a_link_stays_a_link(tmp_path: Path) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/up").symlink_to("..")
    BuildContext.read(tmp_path / "app", IgnoreRules(())).copy_to(tmp_path / "copy")
    assert (tmp_path / "copy/up").readlink() == Path("..")


@pytest.mark.parametrize(
    ("constraints", "hosts"),
    [
        ([], {"amd64": ["n2", "n1"], "arm64": ["n3"]}),
        (["node.role == manager"], {"amd64": ["n2", "n1"]}),
        (["node.platform.arch == aarch64", "node.labels.joins == later"], {"arm64": ["n3"]}),
        (["node.platform.arch == s390x"], {}),
    ],
)
def test_each_architecture_of_a_service_gets_a_build(constraints: list[str], hosts: dict[str, list[str]]) -> None:
    facts = [("n1", "manager", "x86_64"), ("n2", "worker", "x86_64"), ("n3", "worker", "aarch64")]
    nodes = [Node(name, name, role, arch=arch) for name, role, arch in facts]
    assert hosts_by_architecture([constraints], nodes) == hosts


@pytest.mark.parametrize(
    ("stored", "needless"),
    [
        (StoredLayers(), ""),
        (StoredLayers(chains=("x b c",)), ""),
        (StoredLayers(chains=("a", "a b c x")), "ac"),  # the second b is needed
        (StoredLayers(chains=("a b c b x",)), "abc"),
        (StoredLayers(blobs=("sha256:c", "sha256:x")), "c"),
    ],
)
def test_only_layers_that_an_engine_can_reuse_are_left_out(stored: StoredLayers, needless: str) -> None:
    layers = [Layer(f"blobs/sha256/{name}", name) for name in "abcb"]
    assert stored.needless(layers) == {f"blobs/sha256/{name}" for name in needless}


def test_the_image_of_a_revert_is_kept_however_old() -> None:
    new, unused, reverted = (f"shop-web:{digit * 12}" for digit in "321")
    images = [new, unused, "shop-web:by-hand", f"shop-api:{'1' * 12}", reverted]
    assert [*surplus_images(images, {reverted}, keep=1)] == [unused]
