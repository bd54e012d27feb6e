"""Every input of every resource: if its change changes the resource, the preview says so."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from types import UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

import pytest

from metalswarm.cluster.diff import plain
from metalswarm.errors import PlanRefused
from metalswarm.rollout.summary import IMPLIED
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import LOCAL, decode, encode
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.settings.sections.layout import NetworkSpec, VlanSpec
from metalswarm.settings.spec import Fleet
from tests.lab.scenario import patched
from tests.unit import previewing
from tests.unit.previewing import preview_of
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet

pytestmark = pytest.mark.usefixtures("registered_once")

# What makes a resource the one that it is, or comes from other resources.
FIXED = {"host", "owner", "hook", "moment"}


def other(value: Any, kind: Any) -> Any:
    """Return another valid value of a type."""
    if get_origin(kind) in (Union, UnionType):
        kind = next(each for each in get_args(kind) if each is not type(None))
    if get_origin(kind) is tuple:
        return (*(value or ()), other(None, get_args(kind)[0]))
    if isinstance(kind, type) and issubclass(kind, Enum):
        return next(each for each in kind if each != value)
    if kind is NetworkSpec and value is None:
        return NetworkSpec(1500, vlans=(VlanSpec("back", 20, "10.77.20.4/24", 1500),))
    if kind is HttpsSpec and value is None:
        return HttpsSpec(email="ops@example.net")
    if is_dataclass(kind):
        known = get_type_hints(kind)
        if value is None:
            needed = [each.name for each in fields(kind) if each.name in known]
            return kind(**{name: other(None, known[name]) for name in needed})
        first = fields(kind)[0].name
        return replace(value, **{first: other(getattr(value, first), known[first])})
    if get_origin(kind) is not None and issubclass(get_origin(kind), Mapping):
        return {**(value or {}), "other": other(None, get_args(kind)[1])}
    if kind is bool:
        return not value
    if kind in (int, float):
        return (value or 0) + 1
    return f"{value or 'some'}-2"


def inputs_of_hosts() -> list[tuple[str, str]]:
    kinds = {name: provider.inputs for name, provider in previewing.PROVIDERS.items() if provider.inputs}
    return [
        (kind, each.name)
        for kind, spec in kinds.items()
        for each in fields(spec)
        if each.name not in FIXED and each.metadata != LOCAL
    ]


@pytest.fixture(scope="module")
def edits(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Fleet]:
    """Give the settings of the last update, and others that promote n4, which has a hook."""
    folder = tmp_path_factory.mktemp("edits")
    old = patched(three_managers(), {"pools": {"web": {"hooks": {"agent": {"after": "ready", "run": "install"}}}}})
    old["clusters"]["blue"]["backup"] = {"volumes": "none"}  # otherwise the promotion itself changes `features`
    promotion = {"clusters": {"blue": {"managers": ["n1", "n2", "n4"]}}}
    return {"nothing": small_fleet(folder, old), "a promotion": small_fleet(folder, patched(old, promotion))}


@pytest.mark.parametrize("beside", ["nothing", "a promotion"])
@pytest.mark.parametrize(("kind", "key"), inputs_of_hosts())
def test_no_input_of_a_host_changes_silently(edits, kind, key, beside) -> None:
    old, new = edits["nothing"], edits[beside]
    resource, provider = "Hook n4.agent" if kind == "Hook" else f"{kind} n4", previewing.PROVIDERS[kind]
    now = decode(provider.inputs, plain(previewing.registered(new)[resource].inputs))
    value = encode(other(getattr(now, key), get_type_hints(provider.inputs)[key]))
    before = preview_of(old, new).lines
    try:
        after = preview_of(old, new, inputs={resource: {key: value}}).lines
    except PlanRefused:
        return  # a refusal says more
    keys = {each for change in process.preview._changes.values() if change.resource == kind for each in change.keys}
    assert key in keys or key in provider.quiet, "the change of this input is not seen at all"
    # The lines about the role of a host say these too.
    said = beside == "a promotion" and key in IMPLIED
    assert after != before or key not in keys or said, before


# Names, parts with fields of their own, and settings whose change other settings need or FleetPlan refuses.
# tests/golden/preview.yaml has edits of those.
LEFT_OUT = {
    *("owner", "name", "id", "host", "access", "cluster", "purpose", "power", "boot", "install", "hooks", "evict"),
    *("systems", "clusters", "hosts", "unmanaged", "manager", "stacks", "workloads", "swarm", "address_pool"),
    *("managers", "workers", "consul_servers", "container_managers"),
    *("is_manager", "is_consul_server", "is_container_manager"),
}
# Settings whose text must have a form that its type does not tell.
FORMED = {"limits.renew": ("abandon/n4/shop_data@2",)}


def settings_of(fleet: Fleet) -> dict[str, Any]:
    """Return the parts of the settings whose fields are settings of their own."""
    blue = fleet.clusters["blue"]
    whole = {"fleet": fleet, "limits": fleet.limits, "deadlines": fleet.deadlines, "host": fleet.hosts["n4"]}
    return {**whole, "spare": fleet.hosts["n5"], "cluster": blue, "swarm": blue.swarm, "backup": blue.backup} | {
        "identity": blue.identity
    }


def with_part(fleet: Fleet, part: str, value: Any) -> Fleet:
    blue = fleet.clusters["blue"]
    if part == "fleet":
        return value
    if part in ("host", "spare"):
        return replace(fleet, hosts={**fleet.hosts, value.name: value})
    if part in ("limits", "deadlines"):
        return replace(fleet, **{part: value})
    return replace(fleet, clusters={"blue": value if part == "cluster" else replace(blue, **{part: value})})


@pytest.mark.integration
def test_no_setting_changes_silently(edits, monkeypatch) -> None:
    monkeypatch.setenv("METALSWARM_SEED", "QUJD" * 10 + "QUI=")  # for the digest of the Docker stack that `https` adds
    old = edits["nothing"]
    silent = []
    for part, now in settings_of(old).items():
        hints = get_type_hints(type(now))
        for each in fields(now):
            if each.name in LEFT_OUT - ({"name"} if part == "cluster" else set()):
                continue
            value = FORMED.get(f"{part}.{each.name}") or other(getattr(now, each.name), hints[each.name])
            edited = replace(now, **{each.name: value})
            try:
                if not preview_of(old, with_part(old, part, edited)).lines:
                    silent.append(f"{part}.{each.name}")
            except PlanRefused:
                continue  # a refusal says more
    assert not silent
