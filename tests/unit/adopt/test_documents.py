"""What was seen of a swarm, turned into the two files: against golden ones, and read back by the settings."""

import dataclasses
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from metalswarm.commands.adopt import observe
from metalswarm.commands.adopt.observe import (
    ClusterState,
    ConsulState,
    ContainerManagerState,
    EngineState,
    HostState,
    NodeState,
)
from metalswarm.commands.adopt.render import remarks, report_text
from metalswarm.commands.adopt.settings import AdoptOptions, adopted
from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.features.closed_ports.files import render_rules
from metalswarm.features.closed_ports.spec import ClosedPorts
from metalswarm.features.images.plan import SERVICE
from metalswarm.host.marker import Marker, MarkerState
from metalswarm.settings.load import load_fleet, load_stack_file
from metalswarm.settings.sections.consul_release import BUILT_IN
from metalswarm.settings.spec import EngineRule
from metalswarm.settings.writing.render import settings_text
from metalswarm.swarm.state import SwarmState

CHECKOUT = Path(__file__).parents[3]
GOLDEN = CHECKOUT / "tests" / "golden" / "adopt"
OWNER = "metalswarm/prod"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"
SWARM = SwarmState("wqv60w4j0r1x9be3a6yjuxtzx", ("172.30.0.0/16",), 24, 4790)
SECRET = "tcp://splunk.example.net?token=B5A79AAD"

HAND_ENGINE = EngineState("docker-ce", "5:24.0.7-1~debian.12~bookworm", {"mtu": 1400, "log-opts": {"splunk": SECRET}})
OUR_ENGINE = EngineState("docker.io", "20.10.24+dfsg1-1+b3", {}, ours=True, cluster="blue", port=2475)
OUR_CONSUL = ConsulState("dc1", True, "1.15.4", sha256="ab" * 32)


def host(number: int, *, manager: bool = False, availability: str = "active", **changes: object) -> HostState:
    node = NodeState(f"id{number}", f"n{number}", f"10.0.0.{number}", manager, "ready", availability, {"floor": "2"})
    fields = {
        "address": node.address,
        "host_key": KEY,
        "release": "debian-12",
        "serial": f"S{number}",
        "uuid": None,
        "macs": (f"52:54:00:00:00:0{number}",),
        "engine": HAND_ENGINE,
        **changes,
    }
    return HostState(node, **fields)  # type: ignore[arg-type]


def by_hand() -> ClusterState:
    silent = NodeState("id5", "n5", "10.0.0.5", False, "down", "active")
    return ClusterState(
        SWARM,
        (
            host(1, manager=True),
            host(2, manager=True, availability="drain"),
            host(3, manager=True),
            host(4),
            HostState(silent, unreached="10.0.0.5: does not answer by SSH within 15 s"),
        ),
    )


def own(number: int, *, manager: bool) -> HostState:
    marker = Marker(OWNER, f"n{number}", number, f"g{number}", MarkerState.CLAIMED, False, "m")
    consul = OUR_CONSUL if manager else dataclasses.replace(OUR_CONSUL, server=False)
    found = host(number, manager=manager, marker=marker, engine=OUR_ENGINE, consul=consul, kept_images=3)
    labels = {"tier": "web", "theirs": "x", "metalswarm.host": f"n{number}", "metalswarm.labels": "tier"}
    node = dataclasses.replace(found.node, labels=labels)
    return dataclasses.replace(found, node=node, manager=ContainerManagerState(manager, "cd" * 32))


def ours() -> ClusterState:
    return ClusterState(SWARM, (own(1, manager=True), own(2, manager=False)))


CASES = {
    "by-hand": (by_hand, AdoptOptions(OWNER, user="ops", port=2222)),
    "ours": (
        ours,
        AdoptOptions(
            OWNER, consul_url="https://mirror.example.net/consul", manager_url="https://mirror.example.net/se"
        ),
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_case(name: str, tmp_path: Path) -> None:
    see, spec = CASES[name]
    found = adopted(see(), spec)
    files = {
        "inventory.yaml": settings_text("inventory", found.inventory, CHECKOUT / found.inventory_file, remarks(found)),
        "stack.yaml": settings_text("stack", found.fleet, CHECKOUT / "Pulumi.prod.yaml", remarks(found)),
    }
    files["said.txt"] = (
        report_text(
            see(),
            found,
            stack="prod",
            files=(Path("Pulumi.prod.yaml"), Path(found.inventory_file)),
            key=Path("/home/ops/.ssh/id_ed25519"),
            profile="default",
        )
        + "\n"
    )
    for file, text in files.items():
        assert text == (GOLDEN / name / file).read_text(encoding="utf-8")
        assert "B5A79AAD" not in text, "what may be a login stays on the hosts"
    (tmp_path / "inventory").mkdir()
    (tmp_path / found.inventory_file).write_text(files["inventory.yaml"])
    (tmp_path / "Pulumi.prod.yaml").write_text(files["stack.yaml"])
    fleet = load_stack_file(tmp_path / "Pulumi.prod.yaml", root=tmp_path, owner=OWNER)
    assert {host.generation for host in fleet.hosts.values()} == {0}
    keep = EngineRule.KEEP if name == "by-hand" else EngineRule.MANAGED
    assert {host.engine for host in fleet.hosts.values()} == {keep}


def test_a_known_bmc_brings_the_generation_back(tmp_path: Path) -> None:
    from metalswarm.settings.problems import Problems
    from metalswarm.settings.reading.inventory import read_inventory

    (tmp_path / "rack.yaml").write_text(
        "hosts:\n  n1: {address: 10.0.0.1, rack: r1, bmc: {address: 10.9.0.1, credentials: dell}}\n"
    )
    facts = read_inventory(["rack.yaml"], tmp_path, Problems()).facts
    found = adopted(ours(), AdoptOptions(OWNER, known=facts))
    assert found.inventory["hosts"]["n1"]["bmc"] == {
        "address": "10.9.0.1",
        "protocol": "ipmi",
        "port": 623,
        "credentials": "dell",
    }
    assert found.secrets == ("bmc-dell", "manager-default")
    assert found.fleet["hosts"]["n1"]["generation"] == 1
    assert "generation" not in found.fleet["hosts"]["n2"]


def test_a_host_of_another_stack_is_refused_and_the_way_back_named() -> None:
    with pytest.raises(PlanRefused, match="claimed by metalswarm/prod") as refused:
        adopted(ours(), AdoptOptions("metalswarm/dev"))
    assert "--stack prod" in str(refused.value)


def test_a_released_host_belongs_to_nobody() -> None:
    seen = own(1, manager=True)
    assert seen.marker is not None
    released = dataclasses.replace(seen.marker, owner="metalswarm/old", state=MarkerState.RELEASED)
    found = adopted(ClusterState(SWARM, (dataclasses.replace(seen, marker=released),)), AdoptOptions(OWNER))
    assert not found.ours


def test_names_that_the_inventory_cannot_hold_are_refused() -> None:
    bad = dataclasses.replace(host(1, manager=True).node, name="Web_1")
    with pytest.raises(PlanRefused, match="Web_1") as refused:
        adopted(ClusterState(SWARM, (dataclasses.replace(host(1), node=bad),)), AdoptOptions(OWNER, user="ops"))
    assert refused.value.next_step == (
        f"`ssh ops@{host(1).node.address} 'sudo hostnamectl set-hostname web-1 && sudo systemctl restart docker'`"
    )
    twice = (host(1, manager=True), dataclasses.replace(host(2), node=host(1).node))
    with pytest.raises(PlanRefused, match="two nodes") as refused:
        adopted(ClusterState(SWARM, twice), AdoptOptions(OWNER))
    assert "hostnamectl set-hostname n1-2" in refused.value.next_step
    old = dataclasses.replace(host(1).node, id="old", state="down")
    with pytest.raises(PlanRefused, match="two nodes") as refused:
        adopted(
            ClusterState(SWARM, (host(1, manager=True), dataclasses.replace(host(2), node=old))), AdoptOptions(OWNER)
        )
    assert refused.value.next_step == f"`ssh root@{host(1).node.address} 'docker node rm --force old'`"


def test_an_even_number_of_managers_is_told() -> None:
    found = adopted(ClusterState(SWARM, (host(1, manager=True), host(2, manager=True))), AdoptOptions(OWNER))
    assert any("managers are not allowed" in line for line in found.fill_in)


def test_an_agent_of_somebody_else_has_to_go_first() -> None:
    found = adopted(ClusterState(SWARM, (host(1, manager=True, foreign_consul=True),)), AdoptOptions(OWNER))
    assert "Consul on n1: stop and remove that agent before `pulumi up`" in found.fill_in


def test_what_a_serial_is_shared_by_is_no_identity() -> None:
    found = adopted(ClusterState(SWARM, (host(1, manager=True, serial="S"), host(2, serial="S"))), AdoptOptions(OWNER))
    assert not [name for name, entry in found.inventory["hosts"].items() if "serial" in entry]


def test_a_swarm_that_runs_keeps_the_default_networks() -> None:
    usual = dataclasses.replace(SWARM, pools=("10.0.0.0/8",))
    found = adopted(ClusterState(usual, (host(1, manager=True),)), AdoptOptions(OWNER))
    assert found.fleet["clusters"]["main"]["override"] == ["networks"]
    assert (
        "override"
        not in adopted(ClusterState(SWARM, (host(1, manager=True),)), AdoptOptions(OWNER)).fleet["clusters"]["main"]
    )


def rebuilt(folder: Path, state: ClusterState) -> dict:
    found = adopted(state, AdoptOptions(OWNER, manager_url="https://mirror.example.net/se"))
    (folder / "inventory").mkdir()
    (folder / found.inventory_file).write_text(settings_text("inventory", found.inventory, folder / "x", []))
    return yaml.safe_load(settings_text("stack", found.fleet, folder / "x", []))["config"]["metalswarm:fleet"]


def ours_with(stacks: tuple[str, ...] = (), **changes: object) -> ClusterState:
    changes = {"consul": dataclasses.replace(OUR_CONSUL, sha256=BUILT_IN.sha256), **changes}
    return ClusterState(SWARM, (dataclasses.replace(own(1, manager=True), **changes),), frozenset(stacks))


def test_the_built_in_consul_needs_no_url(tmp_path: Path) -> None:
    fleet = rebuilt(tmp_path, ours_with())
    assert load_fleet(fleet, root=tmp_path, owner=OWNER, warnings=[]).consul == BUILT_IN


def test_another_release_of_consul_comes_from_its_vendor(tmp_path: Path) -> None:
    consul = rebuilt(tmp_path, ours_with(consul=dataclasses.replace(OUR_CONSUL, archive=True)))["consul"]
    assert consul["url"].endswith("/consul/1.15.4/consul_1.15.4_linux_amd64.zip")


@pytest.mark.parametrize(
    ("state", "keys"),
    [
        (ours_with(("shop", "blog", "https")), ["backup", "closed_ports", "https", "shop", "blog"]),
        (ours_with(keys=frozenset({"backup", "private_network"})), ["backup", "private_network"]),
        (ours_with(engine=dataclasses.replace(OUR_ENGINE, daemon={"log-opts": {"splunk": SECRET}})), ["log-opts"]),
        (ours_with(engine=dataclasses.replace(OUR_ENGINE, ca=2)), ["gossip", "acl"]),
    ],
)
def test_no_update_runs_without_a_setting_that_the_hosts_have(tmp_path: Path, state: ClusterState, keys) -> None:
    fleet = rebuilt(tmp_path, state)
    assert SECRET not in str(fleet)
    with pytest.raises(SettingsError) as refused:
        load_fleet(fleet, root=tmp_path, owner=OWNER, warnings=[])
    assert sorted(line.partition(":")[0].rpartition(".")[2] for line in refused.value.problems) == sorted(keys)


@pytest.mark.parametrize(("kept", "setting"), [(None, "all"), (10, 10), (3, None)])
def test_the_hosts_keep_as_many_images_as_before(tmp_path: Path, kept: int | None, setting: object) -> None:
    assert rebuilt(tmp_path, ours_with(kept_images=kept))["docker"].get("keep_images") == setting


def test_the_files_of_a_host_show_its_settings() -> None:
    files = {
        "/etc/metalswarm-ports/rules": render_rules(ClosedPorts(True, admins=("10.1.0.0/16",))),
        "/etc/metalswarm-backup/backup.sh": "",
        "/etc/systemd/system/metalswarm-images.service": SERVICE.format(path="/script", keep=10),
    }
    read = {path: text.encode() for path, text in files.items()}.get
    ssh = SimpleNamespace(read=read, read_all=lambda *paths: [*map(read, paths)])
    assert (observe._keys(ssh), observe.kept_images(ssh)) == ({"backup", "closed_ports"}, 10)


def test_a_public_cluster_keeps_its_tunnels(tmp_path: Path) -> None:
    state = ours_with(address="203.0.113.1", keys=frozenset({"private_network"}))
    assert rebuilt(tmp_path, state)["clusters"]["blue"]["private_network"] == "<unknown to adopt>"


def test_the_inventory_gets_no_address_of_a_tunnel(monkeypatch: pytest.MonkeyPatch) -> None:
    files = observe.private_network
    installed = files.Installed(True, peer=("n2 a2V5 198.18.0.2/32 203.0.113.2:51820",))
    monkeypatch.setattr(files, "SCRIPT", SimpleNamespace(ask=lambda *_: installed))
    found = observe._behind_tunnels(SimpleNamespace(read={files.RULES: b""}.get), "198.18.0.1", "203.0.113.1")
    assert found == {"198.18.0.1": "203.0.113.1", "198.18.0.2": "203.0.113.2"}
    assert observe._behind_tunnels(SimpleNamespace(read={}.get), "10.0.0.1", "203.0.113.1") == {}


@pytest.mark.parametrize(
    ("state", "backup"),
    [
        (ours_with(has_defaults=True), {"volumes": "none"}),
        (ours_with(("shop",), has_defaults=True), {"volumes": "none"}),
        (ours_with(has_defaults=True, keys=frozenset({"backup"})), "<unknown to adopt>"),
        (ours_with(), None),
    ],
)
def test_backups_that_were_turned_off_stay_off(tmp_path: Path, state: ClusterState, backup: object) -> None:
    assert rebuilt(tmp_path, state)["clusters"]["blue"].get("backup") == backup
