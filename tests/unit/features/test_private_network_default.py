"""A new cluster with a public address gets the private network without a setting, and a running one stays as it is."""

import json
import os
import subprocess
from collections.abc import Collection, Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli import init
from metalswarm.cli.validate import app
from metalswarm.cluster.quorum import membership, refusals
from metalswarm.commands.review.quiet_settings import describe_quiet_settings
from metalswarm.features.private_network.files import RULES_UNIT, UNITS
from metalswarm.features.private_network.plan import FEATURE
from metalswarm.features.saved_members import members_in, unencrypted_clusters
from metalswarm.project.pulumi_cli import ask_pulumi
from metalswarm.settings.codec import pack, unpack
from metalswarm.settings.load import load_fleet
from metalswarm.settings.spec import Fleet
from metalswarm.stored.state import State

PRIVATE, PUBLIC = {"address": "10.1.1.2"}, {"address": "11.0.0.2"}


def load(
    second: Mapping[str, Any], network: Mapping[str, Any] | None = None, running: Collection[str] = (), **cluster: Any
) -> Fleet:
    """Return a cluster of a host with a private address, and a second host.

    :param running: the clusters that run without a private network.
    """
    hosts = {"n1": {"address": "10.1.1.1", "bmc": "none"}, "n2": {**second, "bmc": "none"}}
    document: dict[str, Any] = {
        "inventory": [{"hosts": hosts}],
        "clusters": {"blue": {"managers": ["n1"], **cluster}},
        "pools": {
            "core": {
                "cluster": "blue",
                "hosts": [*hosts],
            }
        },
    }
    if network:
        document["boot"] = {"host": "here", "interface": "eth0", "subnet": "10.1.1.0/24", "gateway": "10.1.1.254"}
        document["pools"]["core"] |= {"system": "debian-13", "network": network}
    return load_fleet(document, root=Path("/nonexistent"), owner="shop/prod", unencrypted=lambda: running)


@pytest.mark.parametrize(
    ("second", "network", "has_it"),
    [
        (PRIVATE, None, False),
        ({"address": "100.64.0.2"}, None, False),
        (PUBLIC, None, True),
        (PRIVATE | {"ssh": {"address": "11.0.0.2"}}, None, True),
        (PRIVATE | {"ssh": {"address": "2a00::2"}}, None, True),
        (PRIVATE | {"ssh": {"address": "n2.example.net"}}, None, True),
        (PRIVATE | {"ssh": {"address": "n2.rack.internal"}}, None, False),
        (PRIVATE, {"vlans": {"outside": {"id": 20, "subnet": "11.0.0.0/24"}}}, True),
        (PRIVATE, {"vlans": {"storage": {"id": 20, "subnet": "10.2.0.0/24"}}}, False),
        (PRIVATE, {"ipv6": {"addresses": {"n1": "fd00::1/64", "n2": "2a00::2/64"}}}, True),
        (PRIVATE, {"ipv6": {"addresses": {"n1": "fd00::1/64", "n2": "fd00::2/64"}}}, False),
    ],
)
def test_any_public_address_counts(second: dict[str, Any], network: dict[str, Any] | None, has_it: bool) -> None:
    fleet = load(second, network)
    assert [bool(FEATURE.spec(fleet, host)) for host in fleet.hosts] == [has_it] * 2


@pytest.mark.parametrize(
    ("cluster", "has_it"),
    [({"private_network": False}, False), ({"private_network": None}, True), ({"swarm": {"interface": "eth1"}}, False)],
)
def test_only_a_choice_turns_it_off(cluster: dict[str, Any], has_it: bool) -> None:
    assert bool(load(PUBLIC, **cluster).clusters["blue"].private_network) == has_it


@pytest.fixture(scope="module")
def running() -> Collection[str]:
    state = json.loads((Path(__file__).parents[2] / "released/0.6/dev.json").read_text())
    return unencrypted_clusters(members_in(State(state)))


def test_a_released_cluster_gets_its_first_public_address_only_by_choice(running: Collection[str]) -> None:
    old, new = load(PRIVATE, running=running), unpack(Fleet, pack(load(PUBLIC, running=running)))
    (refusal,) = FEATURE.refusals(old, new, ())
    assert "the public addresses of n2 is not encrypted" in refusal
    assert "`clusters.blue.private_network: false`" in refusal


@pytest.mark.parametrize(
    ("before", "after", "cluster"),
    [
        (PRIVATE, PRIVATE | {"ssh": PUBLIC}, {}),
        (PRIVATE, PUBLIC, {"private_network": False}),
        (PRIVATE, PUBLIC, {"swarm": {"interface": "eth1"}}),
        (PUBLIC, PUBLIC, {}),
    ],
)
def test_the_cures_and_an_unchanged_public_cluster_pass(running, before, after, cluster) -> None:
    assert not [*FEATURE.refusals(load(before, running=running), load(after, running=running, **cluster), ())]


def test_the_choice_of_what_already_runs_is_no_changed_setting(running: Collection[str]) -> None:
    unasked, chosen = load(PUBLIC, running=running), load(PUBLIC, running=running, private_network=False)
    assert unasked == chosen
    assert not [*describe_quiet_settings(unasked, chosen, alone=True)]


def test_the_preview_names_the_chosen_clear_text(running: Collection[str]) -> None:
    old, new = load(PRIVATE, running=running), load(PUBLIC, running=running, private_network=False)
    assert (new.clusters["blue"].private_network, new.hosts["n1"].access) == (None, old.hosts["n1"].access)
    assert not refusals(membership(old, "blue"), membership(new, "blue"))
    (line,) = FEATURE.describe_services(old, new, {})
    assert "the public addresses of n2 is not encrypted" in line


@pytest.mark.integration
def test_validate_and_init_know_from_the_state_that_a_cluster_runs_without_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pulumi_bin: Path
) -> None:
    """Only a private network would refuse this MTU."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(pulumi_bin.parent), prepend=os.pathsep)
    for name, value in {"HOME": tmp_path, "BACKEND_URL": f"file://{tmp_path}", "SKIP_UPDATE_CHECK": "true"}.items():
        monkeypatch.setenv(f"PULUMI_{name}", str(value))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "right")
    fleet = {
        "inventory": ["hosts.yaml"],
        "clusters": {"blue": {"managers": ["n1"], "swarm": {"mtu": 1500}}},
        "pools": {"core": {"cluster": "blue", "hosts": ["n1"]}},
    }
    Path("hosts.yaml").write_text(yaml.safe_dump({"hosts": {"n1": PUBLIC | {"bmc": "none"}}}))
    Path("Pulumi.yaml").write_text("name: shop\nruntime: python\n")
    Path("Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))

    def validate() -> tuple[int, bool]:
        done = CliRunner().invoke(app, [], catch_exceptions=False)
        return done.exit_code, "checked as new ones" in done.output

    assert validate() == (1, True)
    ask_pulumi(tmp_path, "stack", "init", "dev")
    assert validate() == (1, False)
    state, kind = json.loads(ask_pulumi(tmp_path, "stack", "export")), "pulumi-python:dynamic/metalswarm:ConsulMember"
    outputs = {"host": "n1", "cluster": "blue", "access": PUBLIC}
    state["deployment"]["resources"] = [{"urn": f"urn:pulumi:dev::shop::{kind}::n1", "type": kind, "outputs": outputs}]
    Path("state.json").write_text(json.dumps(state))
    ask_pulumi(tmp_path, "stack", "import", "--file", "state.json")
    assert validate() == (0, False)
    _, loaded = init._load(SimpleNamespace(root=tmp_path, stack="dev", stack_file=tmp_path / "Pulumi.dev.yaml"))
    assert loaded
    assert not loaded.clusters["blue"].private_network


def test_a_cluster_that_loses_its_last_public_address_is_told_how_to_keep_it() -> None:
    old = membership(load(PUBLIC), "blue")
    (refusal,) = refusals(old, membership(load(PRIVATE), "blue"))
    assert "`private_network: true`" in refusal.next_step
    assert not refusals(old, membership(load(PRIVATE, private_network=True), "blue"))


@pytest.mark.integration
def test_its_rules_load_at_boot_beside_the_nftables_service_of_rhel(tmp_path: Path) -> None:
    """That service has systemd's default dependencies, so it starts after sysinit.target."""
    early, late = "[Unit]\nDefaultDependencies=no\n", "[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n"
    units = dict.fromkeys(("sysinit.target", "network-pre.target", "local-fs.target"), early)
    units |= {"basic.target": late, "multi-user.target": late, RULES_UNIT: UNITS[RULES_UNIT]}
    units["nftables.service"] = "[Unit]\nBefore=network-pre.target\n[Service]\nType=oneshot\nExecStart=/bin/true\n"
    for name, text in units.items():
        (tmp_path / name).write_text(text)
    for target, unit in (("sysinit.target", RULES_UNIT), ("multi-user.target", "nftables.service")):
        (tmp_path / f"{target}.wants").mkdir()
        (tmp_path / f"{target}.wants" / unit).symlink_to(f"../{unit}")
    command = ["env", f"SYSTEMD_UNIT_PATH={tmp_path}", "systemd-analyze", "verify", "--man=no", "multi-user.target"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, "ordering cycle" in done.stderr) == (0, False), done.stderr
