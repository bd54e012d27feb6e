"""Keys in the key-value store of Consul 1.21.5, which refuses URLs with most special characters."""

import base64
import json
import re
from dataclasses import replace
from typing import Any

import httpx
import pytest

from metalswarm.consul.api import ConsulApi, ConsulSilent
from metalswarm.consul.node_list import is_listed, remove_entry, replace_old_entry
from metalswarm.consul.register import node_key
from metalswarm.consul.spec import NO_ARTIFACT, MemberSpec
from metalswarm.settings.access import Access
from metalswarm.settings.sections.swarm import Identity
from metalswarm.swarm.record import ConsulRecord

NODES = "docker-swarm/docker/swarm/nodes"
IMAGES = "metalswarm/blue/images"


class Store:
    """The key-value API of Consul 1.21.5. Source: agent/kvs_endpoint.go, agent/consul/state/txn.go."""

    def __init__(self, **sessions: str) -> None:
        self.values: dict[str, bytes] = {}
        self.sessions = sessions
        self.api = ConsulApi("n1", httpx.Client(transport=httpx.MockTransport(self._answer), base_url="https://n1"))

    def hold(self, key: str, value: str, session: str) -> None:
        self.values[key] = value.encode()
        self.sessions[key] = session

    def _answer(self, request: httpx.Request) -> httpx.Response:
        path = request.url.path.removeprefix("/v1/")
        if path == "txn":
            return httpx.Response(
                200, json={"Results": [{"KV": x} for op in json.loads(request.content) for x in self._do(op)]}
            )
        if path.startswith("session/destroy/"):
            for key in [key for key, session in self.sessions.items() if session == path.rsplit("/", 1)[1]]:
                del self.sessions[key], self.values[key]
            return httpx.Response(200, json=True)
        key = path.removeprefix("kv/")
        if not re.fullmatch(r"[a-zA-Z0-9,_./\-?&=]+", key):
            return httpx.Response(500, text="invalid key name")
        assert request.method == "GET"
        found = self._below(key) if "recurse" in request.url.params else self._below(key)[:1]
        return httpx.Response(200 if found else 404, json=found)

    def _do(self, operation: dict[str, Any]) -> list[dict[str, Any]]:
        wanted = operation["KV"]
        if wanted["Verb"] == "get-tree":
            return self._below(wanted["Key"])
        self.values.pop(wanted["Key"], None)
        if wanted["Verb"] == "set":
            self.values[wanted["Key"]] = base64.b64decode(wanted["Value"])
        else:
            assert wanted["Verb"] == "delete"
        return []

    def _below(self, start: str) -> list[dict[str, Any]]:
        return [
            {"Key": key, "Value": base64.b64encode(value).decode(), "Session": self.sessions.get(key, "")}
            for key, value in sorted(self.values.items())
            if key.startswith(start)
        ]


def member(address: str) -> MemberSpec:
    return MemberSpec("n1", Access("n1", address), "blue", False, {}, "dc1", NO_ARTIFACT, Identity())


def test_consul_refuses_the_old_keys() -> None:
    with pytest.raises(ConsulSilent, match="invalid key name"):
        Store().api.get(f"kv/{NODES}/10.0.0.1:2376")


@pytest.mark.parametrize("address", ["10.0.0.1", "fd00::1"])
def test_a_host_is_registered_and_removed(address: str) -> None:
    store, spec = Store(), member(address)
    assert not is_listed(store.api, spec)
    assert store.api.get(f"kv/{node_key(spec)}") is None
    store.hold(node_key(spec), f"{address}:2376", "s1")
    assert is_listed(store.api, spec)
    remove_entry(store.api, spec)
    assert not is_listed(store.api, spec)


def test_an_old_entry_counts_until_the_new_one_replaces_it() -> None:
    store, spec = Store(), member("10.0.0.1")
    store.hold(f"{NODES}/10.0.0.1:2376", "10.0.0.1:2376", "old")
    store.hold(f"{NODES}/10.0.0.11", "10.0.0.11:2376", "other")
    assert is_listed(store.api, spec)
    assert not replace_old_entry(store.api, spec)
    assert is_listed(store.api, spec)
    store.hold(node_key(spec), "10.0.0.1:2376", "new")
    assert replace_old_entry(store.api, spec)
    assert sorted(store.values) == [f"{NODES}/10.0.0.1", f"{NODES}/10.0.0.11"]


def test_a_host_with_an_old_entry_is_removed_alone() -> None:
    store, spec = Store(), member("10.0.0.1")
    store.hold(f"{NODES}/10.0.0.1:2376", "10.0.0.1:2376", "old")
    store.hold(f"{NODES}/10.0.0.11:2376", "10.0.0.11:2376", "other")
    remove_entry(store.api, spec)
    assert not is_listed(store.api, spec)
    assert is_listed(store.api, replace(spec, access=Access("n2", "10.0.0.11")))


def test_images_are_recorded_by_any_name() -> None:
    store = Store()
    store.values[f"{IMAGES}/nginx:1.27"] = b"sha256:old"
    record = ConsulRecord(store.api, "blue")
    names = ["registry.example.net:5000/team/web_app:2.0-rc.1", "plain", f"pinned@sha256:{64 * 'a'}"]
    for name in names:
        record.add_image(name, {"sha256:new", "configuration:new"})
    new = ["configuration:new", "sha256:new"]
    assert record.images() == {"nginx:1.27": ["sha256:old"]} | dict.fromkeys(names, new)
    record.add_image("nginx:1.27", new)
    assert record.images() == dict.fromkeys([*names, "nginx:1.27"], new)
    assert not [key for key in store.values if ":" in key]
    for name in [*names, "nginx:1.27"]:
        record.remove_image(name)
    assert store.values == {}
