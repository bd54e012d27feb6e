from datetime import UTC, datetime, timedelta

import pytest
from pulumi.output import Unknown

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.docker.spec import EngineResult, EngineSpec, EngineStatus
from metalswarm.errors import PlanRefused
from metalswarm.providers.docker_engine import DockerEngineProvider
from metalswarm.runtime.provider.preview import Preview
from metalswarm.runtime.provider.process import process
from tests.unit.providers.wire import arriving

PROVIDER = DockerEngineProvider()
KEY = "ssh-ed25519 AAAA"
REPORT = EngineResult(
    version="20.10.24+dfsg1",
    package_version="20.10.24+dfsg1-1",
    certificate="c0ffee",
    not_after="2043-01-01T00:00:00+00:00",
    authority="beef",
    endpoint="tcp://10.0.0.1:2376",
    restarted=("package",),
)


@pytest.fixture
def inputs(fleet):
    return arriving(host_inputs(EngineSpec, fleet, "n1", parent_id="n1/g1/ready", host_key=KEY))


@pytest.fixture
def born(act, inputs):
    act("metalswarm.docker.engine.ensure_engine", REPORT)
    return arriving(PROVIDER.create(inputs).outs)


def test_what_was_made_is_what_is_read(act, inputs) -> None:
    ensure = act("metalswarm.docker.engine.ensure_engine", REPORT)
    made = PROVIDER.create(inputs)
    assert made.id == "n1/g1/ready/docker/blue"
    spec = ensure.call_args.args[1]
    assert (spec.authority, spec.ca, spec.version, spec.daemon["mtu"]) == ("blue", 1, "20.10.24*", 1450)
    assert type(spec.daemon["mtu"]) is int, "daemon.json knows no whole floats"
    assert spec.access.host_key == KEY
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, inputs).changes
    act("metalswarm.docker.config.observe_engine", EngineStatus(True, True, REPORT.version, "active"))
    assert PROVIDER.read(made.id, outs).outs == outs


@pytest.mark.parametrize("key", [{"data-root": "/data"}, {"userns-remap": "default"}])
def test_the_data_of_an_engine_does_not_move(inputs, born, key) -> None:
    moved = {**inputs, "daemon": {**inputs["daemon"], **key}}
    with pytest.raises(PlanRefused, match="n1: its containers, volumes and swarm membership would stay"):
        PROVIDER.diff("x", born, moved)
    assert PROVIDER.diff("x", born, {**moved, "parent_id": "n1/g2/ready"}).replaces, "a new system has no data"
    assert PROVIDER.diff("x", born, {**moved, "keep": True}).changes, "its daemon.json stays"
    PROVIDER.diff(
        "x", born, {**inputs, "daemon": {**inputs["daemon"], "data-root": "/var/lib/docker", "userns-remap": ""}}
    )
    assert PROVIDER.diff("x", born, {**moved, "parent_id": Unknown()}).replaces


def test_an_engine_without_a_cluster_has_an_id_too(act, fleet) -> None:
    act("metalswarm.docker.engine.ensure_engine", REPORT)
    inputs = host_inputs(EngineSpec, fleet, "n3", parent_id="n3/g0/ready", host_key=KEY)
    assert PROVIDER.create(arriving(inputs)).id == "n3/g0/ready/docker/-"


def test_a_stopped_engine_is_drift_and_keeps_its_last_version(act, inputs, born) -> None:
    act("metalswarm.docker.config.observe_engine", EngineStatus(True, False))
    seen = arriving(PROVIDER.read("x", born).outs)
    assert (seen["running"], seen["engine_version"]) == (False, REPORT.version)
    process.preview = Preview()
    found = PROVIDER.diff("x", seen, inputs)
    assert (found.changes, found.replaces) == (True, [])
    PROVIDER.diff("x", seen, {**inputs, "ca": 2.0})
    assert process.preview.report().drifted == {"n1": ("running",)}, "not `ca`, which is a setting"


@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({"authority": "green"}, ["authority"]),
        ({"parent_id": Unknown()}, ["parent_id"]),
        ({"ca": 2.0}, []),
        ({"version": "26.*"}, []),
        ({"daemon": {}}, []),
    ],
)
def test_another_cluster_is_another_engine_and_the_rest_an_update(inputs, born, change, replaced) -> None:
    found = PROVIDER.diff("x", born, {**inputs, **change})
    assert (found.changes, found.replaces) == (True, replaced)


def test_a_lost_host_is_not_asked_to_stop_its_engine(act, begin, told, born) -> None:
    remove = act("metalswarm.docker.engine.remove_engine")
    PROVIDER.delete("x", born)
    remove.assert_called_once()
    begin(None, n1={"lost": True})
    PROVIDER.delete("x", born)
    remove.assert_called_once()
    assert told.warnings == ["n1: declared lost, so its Docker Engine is not removed"]


def test_a_certificate_near_its_end_is_drift(act, inputs, born) -> None:
    near = (datetime.now(UTC) + timedelta(days=30)).isoformat()
    seen = EngineStatus(True, True, REPORT.version, "active", REPORT.certificate, near)
    found = PROVIDER.diff("x", arriving(PROVIDER.read("x", act_reads(act, born, seen)).outs), inputs)
    assert (found.changes, found.replaces) == (True, [])
    far = (datetime.now(UTC) + timedelta(days=300)).isoformat()
    seen = EngineStatus(True, True, REPORT.version, "active", REPORT.certificate, far)
    assert not PROVIDER.diff("x", arriving(PROVIDER.read("x", act_reads(act, born, seen)).outs), inputs).changes


def test_a_certificate_near_its_end_is_renewed_by_a_plain_up_too(inputs, born) -> None:
    near = (datetime.now(UTC) + timedelta(days=30)).isoformat()
    found = PROVIDER.diff("x", {**born, "not_after": near}, inputs)
    assert (found.changes, found.replaces) == (True, [])


def test_a_daemon_json_that_was_changed_by_hand_is_drift_until_it_is_written_again(act, inputs, born) -> None:
    edited = EngineStatus(True, True, REPORT.version, "active", REPORT.certificate, edited=True)
    read = arriving(PROVIDER.read("x", act_reads(act, born, edited)).outs)
    assert PROVIDER.diff("x", read, inputs).changes
    assert not PROVIDER.diff("x", read, {**inputs, "keep": True}).replaces
    act("metalswarm.docker.engine.ensure_engine", REPORT)
    written = arriving(PROVIDER.update("x", read, inputs).outs)
    assert not PROVIDER.diff("x", written, inputs).changes


@pytest.fixture
def released(born):
    return {key: value for key, value in born.items() if key != "refuses_hosts"}


def test_an_engine_that_accepts_hosts_restarts_once(act, told, inputs, released) -> None:
    process.preview = Preview()
    assert PROVIDER.diff("x", released, inputs).changes
    assert any("restarts (to refuse the certificates of hosts)" in line for line in process.preview.report().lines)
    act("metalswarm.docker.engine.ensure_engine", REPORT)
    closed = arriving(PROVIDER.update("x", released, inputs).outs)
    assert not PROVIDER.diff("x", closed, inputs).changes
    assert not told.warnings


def test_kept_and_held_engines_are_not_restarted_to_refuse_hosts(told, inputs, released) -> None:
    assert not PROVIDER.diff("x", {**released, "keep": True}, {**inputs, "keep": True}).changes
    assert not told.warnings
    assert not PROVIDER.diff("x", released, {**inputs, "hold": "RMA"}).changes
    assert told.warnings[0].startswith("n1: until its hold ends, Docker Engine accepts")


def test_an_engine_that_a_refresh_finds_to_accept_hosts_restarts(act, inputs, born) -> None:
    seen = EngineStatus(True, True, REPORT.version, "active", accepts_hosts=True)
    refreshed = arriving(PROVIDER.read("x", act_reads(act, born, seen)).outs)
    assert PROVIDER.diff("x", refreshed, inputs).changes


def act_reads(act, born, seen):
    act("metalswarm.docker.config.observe_engine", seen)
    return born


KEPT = EngineResult("24.0.7", "", "", "", "", "")


def test_a_kept_engine_is_no_drift_and_taking_it_over_is_an_update(act, inputs) -> None:
    kept = {**inputs, "keep": True}
    ensure = act("metalswarm.docker.engine.ensure_engine", KEPT)
    made = PROVIDER.create(kept)
    assert ensure.call_args.args[1].keep is True
    outs = arriving(made.outs)
    assert not PROVIDER.diff(made.id, outs, kept).changes
    act("metalswarm.docker.config.observe_engine", EngineStatus(True, True, "24.0.7", "active"))
    assert PROVIDER.read(made.id, outs).outs == outs
    found = PROVIDER.diff(made.id, outs, inputs)
    assert (found.changes, found.replaces) == (True, [])
    taken = arriving(PROVIDER.update(made.id, outs, inputs).outs)
    assert ensure.call_args.args[1].keep is False
    assert not PROVIDER.diff(made.id, taken, inputs).changes


def test_the_certificate_of_a_kept_engine_is_nobodys_to_renew(act, inputs, born) -> None:
    kept = {**inputs, "keep": True}
    outs = {**born, "keep": True, "renewal_due": True}
    assert not PROVIDER.diff("x", outs, kept).changes


def test_only_an_engine_of_the_last_update_must_have_its_data(act, inputs, born) -> None:
    ensure = act("metalswarm.docker.engine.ensure_engine", REPORT)
    PROVIDER.update("x", born, inputs)
    assert ensure.call_args.args[1].known
    PROVIDER.create(inputs)
    assert not ensure.call_args.args[1].known, "a reinstalled host has no data yet"


def test_a_refresh_finds_an_engine_that_another_workstation_changed_before_a_revert(act, inputs, born) -> None:
    act("metalswarm.docker.config.observe_engine", EngineStatus(True, True, REPORT.version, reconfigured=True))
    seen = PROVIDER.read("x", born).outs
    assert PROVIDER.diff("x", seen, inputs).changes
    assert not PROVIDER.diff("x", arriving(PROVIDER.update("x", seen, inputs).outs), inputs).changes


def snapshotter(enabled):
    return {"features": {"containerd-snapshotter": enabled}}


@pytest.mark.parametrize(
    ("version", "old", "new", "store"),
    [
        ("26.1.5", {}, snapshotter(True), "classic"),
        ("26.1.5", snapshotter(True), {}, "containerd"),
        ("29.1.3", snapshotter(True), snapshotter(False), "containerd"),
        ("29.1.3", {"storage-driver": "overlay2"}, snapshotter(True), "classic"),
    ],
)
def test_the_preview_refuses_another_image_store(inputs, born, version, old, new, store) -> None:
    before, edited = {**born, "engine_version": version, "daemon": old}, {**inputs, "daemon": new}
    with pytest.raises(PlanRefused, match=f"would leave the {store} image store"):
        PROVIDER.diff("x", before, edited)
    assert PROVIDER.diff("x", before, {**edited, "parent_id": "n1/g2/ready"}).replaces


@pytest.mark.parametrize(("version", "enabled"), [("26.1.5", False), ("29.1.3", False), ("29.1.3", True)])
def test_the_preview_accepts_a_store_that_the_host_may_have(inputs, born, version, enabled) -> None:
    assert PROVIDER.diff("x", {**born, "engine_version": version}, {**inputs, "daemon": snapshotter(enabled)}).changes


def test_an_engine_that_was_stored_without_the_limits_restarts_once_to_get_them(inputs, born) -> None:
    without = {key: value for key, value in born.items() if key != "keep_images"} | {"daemon": {"mtu": 1450.0}}
    process.preview = Preview()
    assert not PROVIDER.diff("x", without, inputs).replaces
    shown = "\n".join(process.preview.report().lines)
    assert "Docker Engine restarts (daemon.json: default-ulimits, log-driver)" in shown
    assert "unused images are removed daily (keep_images: 3)" in shown


def test_only_fixes_that_the_preview_names_are_installed(inputs, born, act) -> None:
    ensure = act("metalswarm.docker.engine.ensure_engine", REPORT)
    PROVIDER.update("x", born, inputs)
    assert not ensure.call_args.args[1].installs_fixes
    seen = EngineStatus(True, True, REPORT.version, "active", fixes={"runc": "1.1.15"})
    act("metalswarm.docker.config.observe_engine", seen)
    refreshed = arriving(PROVIDER.read("x", born).outs)
    assert not PROVIDER.diff("x", {**refreshed, "keep": True}, {**inputs, "keep": True}).changes
    assert PROVIDER.diff("x", refreshed, inputs).changes
    (change,) = process.preview._changes.values()
    assert change.disrupts == ("Docker Engine restarts (fixes: runc 1.1.15)",)
    updated = arriving(PROVIDER.update("x", refreshed, inputs).outs)
    assert ensure.call_args.args[1].installs_fixes
    assert not PROVIDER.diff("x", updated, inputs).changes


def interruptions(olds, news):
    process.preview = Preview()
    assert PROVIDER.diff("x", olds, news).changes
    (change,) = process.preview._changes.values()
    return change.disrupts


@pytest.mark.parametrize("was_kept", [False, True])
def test_no_restart_is_announced_for_an_engine_that_is_kept(inputs, born, was_kept) -> None:
    assert interruptions({**born, "keep": was_kept}, {**inputs, "keep": True, "daemon": {"mtu": 1400}}) == ()


def test_an_engine_that_was_stopped_at_the_refresh_may_only_start(inputs, born) -> None:
    (step,) = interruptions({**born, "running": False}, {**inputs, "ca": 2})
    assert (step, len(step.will), len(step.may)) == ("Docker Engine restarts if it runs (new CA)", 0, 1)


def test_a_new_address_outside_the_private_network_restarts_the_engine(inputs, born) -> None:
    olds = {**born, "access": {**born["access"], "outer": "192.0.2.1"}}
    news = {**inputs, "access": {**inputs["access"], "outer": "192.0.2.2"}}
    assert interruptions(olds, news) == ("Docker Engine restarts (certificate for its new address)",)
