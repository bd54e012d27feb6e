"""An arm64 cluster neither runs nor overwrites the image that an amd64 cluster has pushed."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.deployment.builds import supply
from metalswarm.errors import MetalError


def is_reused(monkeypatch, *, pulled="", refusal=""):
    monkeypatch.setattr(supply, "connect", lambda *_: SimpleNamespace(image_architecture=lambda _: pulled))
    monkeypatch.setattr(supply, "DockerApi", nullcontext)
    error = MetalError("pull", seen=refusal) if refusal else None
    monkeypatch.setattr(supply._Supply, "_pull", lambda *_: error)
    return supply._Supply(None, "blue", None, None, {}, print)._is_in_registry("n1", "example.net/web:1", "arm64")


def test_its_own_image_is_reused_and_a_missing_one_is_built(monkeypatch):
    assert is_reused(monkeypatch, pulled="arm64")
    assert not is_reused(monkeypatch, refusal="manifest unknown")


@pytest.mark.parametrize("answer", [{"pulled": "amd64"}, {"refusal": "no matching manifest for linux/arm64/v8"}])
def test_that_of_another_architecture_is_refused(monkeypatch, answer):
    with pytest.raises(MetalError, match="but not for arm64") as refused:
        is_reused(monkeypatch, **answer)
    assert "platform: linux/arm64" in refused.value.next_step
