"""What is registered after a resource has failed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from pulumi.runtime.proto import resource_pb2

from metalswarm.runtime.program import registration


def test_what_depends_on_a_failed_resource_never_reaches_the_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    reached = []

    def register(request: resource_pb2.RegisterResourceRequest) -> resource_pb2.RegisterResourceResponse:
        reached.append(request.name)
        result = resource_pb2.Result.FAIL if request.name == "n1" else resource_pb2.Result.SUCCESS
        return resource_pb2.RegisterResourceResponse(urn=request.name, id="old", result=result)

    monitor = SimpleNamespace(RegisterResource=register)
    monkeypatch.setattr(registration, "get_monitor", lambda: monitor)
    registration.skip_dependents()

    def answer(name: str, **edges: object) -> resource_pb2.RegisterResourceResponse:
        return monitor.RegisterResource(resource_pb2.RegisterResourceRequest(name=name, **edges))

    assert not answer("n1").id
    for edges in ({"dependencies": ["n0", "n1"]}, {"parent": "n1"}, {"provider": "n1::id"}):
        with pytest.raises(registration.Skipped, match="above depends on") as skipped:
            answer("above", **edges)
        assert skipped.value.failed == {"n1"}
    assert answer("n2", dependencies=["n0"]).id == "old"
    assert reached == ["n1", "n2"]
