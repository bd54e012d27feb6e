"""A build that fails stops the release. `tests/lab/test_builds.py` has a real one."""

from types import SimpleNamespace

import pytest

from metalswarm.context import Context
from metalswarm.deployment.builds import supply
from metalswarm.deployment.builds.builder import Builder, DockerFailed
from metalswarm.errors import PlanRefused
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.unit.small_fleet import small_fleet


@pytest.mark.parametrize(
    ("error", "refusal"),
    [
        (DockerFailed("the build has failed", seen="exit status 1"), "the build has failed"),
        (FileNotFoundError("docker"), "this machine cannot build its images"),
    ],
)
def test_nothing_is_deployed_after_a_failed_build(tmp_path, monkeypatch, error, refusal):
    def fail(*_):
        raise error

    monkeypatch.setattr(Builder, "build", fail)
    monkeypatch.setattr(supply._Supply, "_hosts", lambda self: {"amd64": ["n1"]})
    monkeypatch.setattr(supply, "find_holders", lambda ctx, images, hosts: ({}, {}))
    monkeypatch.setattr(supply, "choose_builder", lambda ctx, hosts: "n1")
    build = SimpleNamespace(has_registry=False, images=["shop-web:1"])
    source = SimpleNamespace(name="shop", builds=[build], builder="local")
    prepared = SimpleNamespace(sources=[source], normal={"shop": {"services": {}}})
    ctx = Context(small_fleet(tmp_path), Credentials.from_config({}, {}), Run(), None)
    with pytest.raises(PlanRefused, match=f"nothing was deployed to stack shop: {refusal}"):
        supply.supply_images(ctx, "shop", cluster="blue", prepared=prepared, services=[], warn=print)
