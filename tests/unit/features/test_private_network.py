"""Addresses, refusals and member lists of a private network. tests/lab/test_private_network.py runs the tunnels."""

import base64
import json
import re
import subprocess
import threading
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest
import yaml

from metalswarm.cluster.quorum import judge, membership
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.context import Context
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import HostError, HostFault, PlanRefused, SettingsError
from metalswarm.features.contract import Member
from metalswarm.features.firewall.plan import FEATURE as FIREWALL
from metalswarm.features.private_network import host as tunnel
from metalswarm.features.private_network import reach
from metalswarm.features.private_network.files import SCRIPT, Survey
from metalswarm.features.private_network.plan import FEATURE, objections
from metalswarm.features.private_network.status import MeshStatus
from metalswarm.features.private_network.wireguard import private_key, public_key
from metalswarm.host.firewall import Filter
from metalswarm.host.script import parse_result
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run

HOSTS = {"a": "203.0.113.1", "b": "198.51.100.7", "c": "2001:db8::9"}
SEEDS = {f"metalswarm:{name}": base64.b64encode(name.encode().ljust(32)).decode() for name in ("seed", "seed-2")}


@pytest.fixture
def load(tmp_path):
    def load(hosts=HOSTS, *, warnings=None, top=(), **cluster):
        inventory = {name: {"address": address, "bmc": "none"} for name, address in (HOSTS | hosts).items()}
        inventory = inventory if hosts.keys() & HOSTS.keys() else {name: inventory[name] for name in hosts}
        (tmp_path / "hosts.yaml").write_text(yaml.safe_dump({"hosts": inventory}))
        document = {
            "inventory": ["hosts.yaml"],
            "clusters": {"blue": {"managers": [min(hosts)], "private_network": True, **cluster}},
            "pools": {"core": {"cluster": "blue", "hosts": list(hosts)}},
            **dict(top),
        }
        return load_fleet(document, root=tmp_path, owner="shop/prod", warnings=warnings)

    return load


def addresses(fleet):
    return {host.access.own_address: host.access.address for host in fleet.hosts.values()}


def test_an_address_depends_on_nothing_but_the_inventory_address_and_never_on_the_release(load):
    first = addresses(load())
    assert first == {"203.0.113.1": "198.18.116.29", "198.51.100.7": "198.18.217.141", "2001:db8::9": "198.18.210.88"}
    others = addresses(load({"z": HOSTS["b"], "x": "192.0.2.1", "y": HOSTS["a"]}))
    assert all(others[HOSTS[name]] == first[HOSTS[name]] for name in "ab")


def test_a_full_subnet_fits_into_a_range_of_its_size(load):
    fleet = load({f"n{at}": f"192.0.2.{at}" for at in range(1, 255)}, private_network={"range": "10.82.0.0/24"})
    assert {*addresses(fleet).values()} == {f"10.82.0.{at}" for at in range(1, 255)}


def test_the_advice_cures_a_collision(load):
    taken = load().hosts["a"].access.address
    with pytest.raises(SettingsError, match=f"gives a and b the same address {taken}") as raised:
        load(private_network={"addresses": {"b": taken}})
    free = re.search(r"set `clusters.blue.private_network.addresses.b: (\S+)`", str(raised.value))[1]
    assert load(private_network={"addresses": {"b": free}}).hosts["b"].access.address == free


@pytest.mark.parametrize(
    ("cluster", "problem"),
    [
        ({"private_network": "yes"}, "clusters.blue.private_network"),
        ({"private_network": {"range": "10.82.0.0/30"}}, "is not a range for hosts"),
        *(({"private_network": {"range": f"{net}.0.0/16"}}, "is not a range") for net in ("0.0", "169.254", "8.8")),
        ({"private_network": {"range": "10.0.0.0/24"}}, "overlaps `swarm.address_pool`"),
        ({"swarm": {"address_pool": "198.18.0.0/15"}}, "overlaps `swarm.address_pool`"),
        ({"private_network": {"range": "203.0.113.0/24"}}, "overlaps the address of a"),
        ({"top": {"docker": {"daemon": {"bip": "198.18.3.1/24"}}}}, "overlaps Docker's network docker0"),
        ({"private_network": {"addresses": {"a": "10.1.1.1"}}}, "is outside the range"),
        ({"private_network": {"addresses": {"q": "198.18.0.1"}}}, "host in the inventory"),
        ({"private_network": {"port": 4789}}, "is a port of Swarm or Consul"),
        ({"swarm": {"interface": "eth1"}}, "past the private network"),
        ({"swarm": {"mtu": 1500}}, "allowed: at most 1420"),
    ],
)
def test_settings_that_cannot_work_are_refused(load, cluster, problem):
    with pytest.raises(SettingsError, match=re.escape(problem)):
        load(**cluster)


def test_the_overlay_the_firewall_and_the_certificate_follow(load):
    fleet = load(private_network={"mtu": 1380, "port": 5555}, firewall={"admins": ["192.0.2.1"]})
    access = fleet.hosts["a"].access
    assert (fleet.clusters["blue"].swarm.mtu, access.login_address) == (1380, HOSTS["a"])
    assert FIREWALL.spec(fleet, "a").admits("192.0.2.200", "5555/udp")
    assert {access.address, HOSTS["a"]} <= {*EngineSpec.of(fleet, "a").subjects()[1]}


@pytest.mark.parametrize(
    ("network", "port", "refused"),
    [
        (True, {"protocol": "udp"}, True),
        (True, {"protocol": "udp", "mode": "host"}, True),
        (True, {"protocol": "tcp"}, False),
        ({"port": 5555}, {"protocol": "udp"}, False),
        (False, {"protocol": "udp"}, False),
    ],
)
def test_a_service_cannot_publish_the_port_of_the_tunnels(load, tmp_path, network, port, refused):
    compose = {"services": {"vpn": {"image": "vpn:1", "ports": [{"published": 51820, "target": 51820, **port}]}}}
    (tmp_path / "vpn.yml").write_text(yaml.safe_dump(compose))
    fleet = load(private_network=network, stacks={"vpn": "vpn.yml"})
    with pytest.raises(SettingsError, match="is in use by the private network") if refused else nullcontext():
        prepare_stacks(fleet, "blue", tmp_path, {}, normalise=lambda _: compose)


@pytest.mark.parametrize(("old", "new"), [(False, True), (True, False), (True, {"port": 5555})])
def test_an_existing_cluster_gets_one_refusal_with_the_way(load, old, new):
    (refusal,) = judge(*(membership(load(private_network=value), "blue") for value in (old, new)), ["birth"]).refused
    assert ("private_network is fixed" in refusal.reason, "create a new cluster" in refusal.next_step) == (True, True)


@pytest.mark.parametrize(
    ("blue", "green", "pool", "refused"),
    [
        (True, True, {"cluster": "green"}, True),
        (True, False, {"cluster": "green"}, True),
        (False, True, {"cluster": "green"}, True),
        (True, False, {"purpose": "ready"}, True),
        (True, False, {"purpose": "docker"}, True),
        (True, True, {"cluster": "blue"}, False),
        (True, True, {"purpose": "free"}, False),
        (False, False, {"cluster": "green"}, False),
    ],
)
def test_a_tunnel_does_not_change_before_its_host_has_left_its_cluster(load, blue, green, pool, refused):
    def with_b_in(pool):
        wanted = {"blue": ("a", blue), "green": ("c", green)}
        clusters = {name: {"managers": [host], "private_network": mesh} for name, (host, mesh) in wanted.items()}
        pools = {name: {"cluster": name, "hosts": [host]} for name, (host, _) in wanted.items()}
        return load(top={"clusters": clusters, "pools": pools | {"moved": {**pool, "hosts": ["b"]}}})

    old, new, spare = with_b_in({"cluster": "blue"}), with_b_in(pool), with_b_in({"purpose": "free"})
    assert ["`purpose: free`" in reason for reason in FEATURE.refusals(old, new, ())] == [True] * refused
    assert [*FEATURE.refusals(spare, new, ()), *FEATURE.refusals(old, new, ["b"])] == []


@pytest.mark.parametrize(
    ("survey", "words"),
    [
        (Survey(route=("198.18.0.0/16 metalswarm0", "128.0.0.0/1 tun0"), link=("eth0 1480",)), ""),
        (Survey(route=("198.18.7.0/24 eth1",)), "its route to 198.18.7.0/24 on eth1"),
        (Survey(link=("eth0 1500", "eth1 1450")), "private_network: {mtu: 1390}"),
        (Survey(member=("203.0.113.1",)), "in a cluster already"),
        (Survey(port_taken=True), "listens on 51820/udp"),
        (Survey(client="192.0.2.9", nameserver=("127.0.0.53", "fe80::1%eth0")), ""),
        (Survey(client="198.18.3.4"), "contains the client of this SSH connection (198.18.3.4)"),
        (Survey(nameserver=("198.18.0.2",)), "contains its name server (198.18.0.2)"),
    ],
)
def test_a_host_that_cannot_carry_the_tunnel_is_refused(load, survey, words):
    found = list(objections("blue", FEATURE.spec(load(), "a"), survey, first=True))
    assert [words in " ".join(one) for one in found] == [True] * bool(words)


def survey_without_docker(tmp_path, wg):
    programs = {"wg": wg, **dict.fromkeys(("ip", "ss", "unshare"), "exit 0"), "systemctl": "exit 1"}
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "SSH_CONNECTION": "198.18.3.4 50000 203.0.113.1 22"}
    command = ["sh", "-c", SCRIPT.text, "sh", "survey", "51820", str(tmp_path / "consul.json")]
    return parse_result(Survey, subprocess.check_output(command, env=environment, input="", text=True))


@pytest.mark.parametrize(("wg", "client"), [("exit 1", "198.18.3.4"), ("exit 0", "")])
def test_the_survey_names_the_ssh_client_unless_it_may_come_through_the_tunnel(tmp_path, wg, client):
    assert survey_without_docker(tmp_path, wg).client == client


@pytest.mark.parametrize("has_tunnels", [False, True])
def test_after_a_lost_state_a_member_whose_engine_is_stopped_keeps_its_address(load, tmp_path, has_tunnels):
    spec = FEATURE.spec(load(), "a")
    address = spec.own.address if has_tunnels else spec.own.outer
    (tmp_path / "consul.json").write_text(json.dumps({"bind_addr": address, "server": True}, indent=2))
    cures = [cure for _, cure in objections("blue", spec, survey_without_docker(tmp_path, "exit 0"), first=True)]
    assert ["`clusters.blue.private_network: false`" in cure for cure in cures] == [True] * (not has_tunnels)


@pytest.fixture
def run(monkeypatch):
    """Open a context whose hosts record the calls of the script."""

    def begin(fleet, dead=""):
        ctx = Context.open(fleet, Credentials.from_config(SEEDS, {}), Run(), pins=dict.fromkeys("abcd", "key"))
        calls = []

        def connect(access, **_):
            if access.host == dead:
                raise HostError("does not answer", fault=HostFault.UNREACHABLE)
            return SimpleNamespace(access=access)

        def call(ssh, verb, *_, stdin="", **__):
            calls.append((ssh.access.host, verb, "".join(re.findall(r"\[Peer\] # (\w)", stdin))))

        monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=connect))
        monkeypatch.setattr(tunnel, "SCRIPT", SimpleNamespace(run=call))
        return ctx, calls

    return begin


def test_a_leaving_host_stays_a_peer_until_it_has_left_even_if_it_is_dead(load, run):
    old = {name: host.access for name, host in load().hosts.items()}
    former = {name: Member("blue", one.address, frozenset(), "key", one.outer) for name, one in old.items()}
    ctx, calls = run(load({"a": HOSTS["a"], "b": HOSTS["b"], "d": "192.0.2.4"}), dead="c")
    lists = tunnel.Peers().begin(ctx.fleet, lambda: former)
    lists.admit(ctx, "blue", "d", pytest.fail)
    lists.dismiss(ctx, "blue", "c", pytest.fail)
    assert [listed for host, _, listed in calls if host == "a"] == ["bcd", "bd"]


@pytest.mark.parametrize(
    ("name", "changes", "listed"),
    [
        ("d", {}, "bcd"),
        ("d", {"cluster": "green"}, "bc"),
        ("d", {"outer": ""}, "bc"),
        ("d", {"address": "198.18.0.2"}, "bc"),
        ("b", {"outer": HOSTS["b"]}, "bc"),
        ("b", {}, "bbc"),
    ],
    ids=["leaving", "other cluster", "no tunnel", "address taken", "key taken", "name taken"],
)
def test_a_leaving_host_is_a_peer_only_in_its_cluster_and_with_its_own_address_and_key(
    load, run, name, changes, listed
):
    ctx, calls = run(load(private_network={"addresses": {"b": "198.18.0.2"}}))
    leaving = replace(Member("blue", "198.18.0.4", frozenset(), "key", "192.0.2.4"), **changes)
    lists, ssh = tunnel.Peers().begin(ctx.fleet, lambda: {name: leaving}), SimpleNamespace(access=ctx.access("a"))
    lists.install(ctx, ssh, FEATURE.spec(ctx.fleet, "a"))
    lists.send(ctx, ssh, "blue")
    assert calls == [("a", "install", listed), ("a", "peers", listed)]


@pytest.mark.parametrize("cluster", ["blue", "removed"])
def test_a_cluster_without_a_private_network_gets_no_peers(load, run, cluster):
    ctx, calls = run(load(private_network=False))
    tunnel.Peers().send(ctx, SimpleNamespace(access=ctx.access("a")), cluster)
    assert calls == []


def test_a_new_seed_gives_each_present_member_its_own_new_key_and_no_key_to_a_joining_host(load, run, monkeypatch):
    old = load({name: HOSTS[name] for name in "ab"})
    ctx, _ = run(load(top={"seed_number": 2}))
    sent = {}
    script = SimpleNamespace(run=lambda ssh, verb, *_, stdin="", **__: sent.update({(ssh.access.host, verb): stdin}))
    monkeypatch.setattr(tunnel, "SCRIPT", script)
    tunnel.switch_keys(ctx, old, "blue")
    tunnel.Peers().send(ctx, SimpleNamespace(access=ctx.access("a")), "blue")
    seed, (a, b, c) = base64.b64decode(SEEDS["metalswarm:seed-2"]), (FEATURE.spec(ctx.fleet, one).own for one in "abc")
    assert {call: re.findall(r"Key = (\S+)", text) for call, text in sent.items() if text} == {
        ("a", "stage"): [private_key(seed, "blue", a), public_key(seed, "blue", b)],
        ("b", "stage"): [private_key(seed, "blue", b), public_key(seed, "blue", a)],
        ("a", "peers"): [public_key(seed, "blue", b), public_key(seed, "blue", c)],
    }


def test_no_key_is_switched_until_all_hosts_have_the_new_ones(load, run):
    old, new = load(), load(top={"seed_number": 2})
    ctx, calls = run(new, dead="c")
    with pytest.raises(PlanRefused, match="keeps its keys"):
        tunnel.switch_keys(ctx, old, "blue")
    assert {verb for _, verb, _ in calls} == {"stage"}
    ctx, calls = run(new)
    tunnel.switch_keys(ctx, old, "blue")
    assert [verb for _, verb, _ in calls] == ["stage"] * 3 + ["switch"] * 3


def test_all_hosts_switch_their_keys_at_the_same_moment(load, run, monkeypatch):
    ctx, _ = run(load(top={"seed_number": 2}))
    together, switched = threading.Barrier(len(HOSTS), timeout=20), []

    def call(_, verb, **__):
        if verb == "switch":
            switched.append(together.wait())

    monkeypatch.setattr(tunnel, "SCRIPT", SimpleNamespace(run=call))
    tunnel.switch_keys(ctx, load(), "blue")
    assert len(switched) == len(HOSTS)


def test_a_silent_peer_sends_data_to_the_host_so_that_it_renews_their_session(load, run, monkeypatch):
    ctx, _ = run(load())
    probes = []

    def probe(_, ssh, others):
        probes.append((ssh.access.host, *others))
        return dict.fromkeys(["c"] if ssh.access.host == "a" else others, False)

    monkeypatch.setattr(reach, "probe", probe)
    monkeypatch.setattr(reach, "was_ready", lambda *_: True)
    assert "a cannot reach c " in reach.find_unreached(ctx, SimpleNamespace(access=ctx.access("a"))).seen
    assert probes == [("a", "b", "c"), ("c", "a")]


def test_a_host_that_is_cut_off_gets_one_line(load):
    status = MeshStatus(load().clusters["blue"], {}, 3, [("a", "c"), ("b", "c")])
    assert ["c cannot reach a, b through" in str(one) for one in status.problems()] == [True]


@pytest.mark.parametrize(
    ("kind", "said"),
    [("ufw", "ufw allow in on metalswarm0"), ("firewalld", "--zone=trusted"), ("", "admit the interface metalswarm0")],
)
def test_a_host_firewall_behind_a_working_tunnel_is_named_with_its_command(load, run, monkeypatch, kind, said):
    ctx, _ = run(load())
    monkeypatch.setattr(reach, "probe", lambda _, ssh, others: {"c": True} if ssh.access.host == "a" else {})
    monkeypatch.setattr(reach, "was_ready", lambda *_: True)
    monkeypatch.setattr(reach, "observe_filter", lambda _: Filter(kind))
    step = reach.find_unreached(ctx, SimpleNamespace(access=ctx.access("a"))).next_step
    first, otherwise = step.split(". If they could reach each other before, ")
    assert (said in first, re.findall(r"\b[ac]\b", first), "51820" in first) == (True, ["c"], False)
    assert otherwise.startswith("open 51820/udp")


@pytest.mark.parametrize(
    ("admins", "ports", "reaches"),
    [
        (["0.0.0.0/0"], {}, []),
        (["0.0.0.0/0", "10.1.0.0/16"], {}, ["10.1.0.1"]),
        (["0.0.0.0/0"], {8501: "admins"}, ["192.0.2.200", "10.1.0.1"]),
    ],
)
def test_admins_that_are_everyone_do_not_reach_consul_unless_its_port_is_named(load, admins, ports, reaches):
    rules = FIREWALL.spec(load(private_network=False, firewall={"admins": admins, "ports": ports}), "a")
    assert [client for client in ("192.0.2.200", "10.1.0.1") if rules.admits(client, "8501/tcp")] == reaches
    assert rules.admits("192.0.2.200", "22/tcp")


def test_a_member_keeps_its_tunnel_address(load):
    edited = load(private_network={"addresses": {"b": "198.18.0.9"}})
    (reason,) = FEATURE.refusals(load(), edited, ())
    assert reason.startswith("b cannot change its tunnel address")
    assert not [*FEATURE.refusals(edited, edited, ())]


def test_a_subnet_of_a_docker_stack_cannot_contain_the_outer_address(load, tmp_path):
    networks = {"default": {"ipam": {"config": [{"subnet": "203.0.113.0/24"}]}}}
    compose = {"services": {"web": {"image": "web:1"}}, "networks": networks}
    (tmp_path / "web.yml").write_text(yaml.safe_dump(compose))
    with pytest.raises(SettingsError, match="contains the address of a"):
        prepare_stacks(load(stacks={"web": "web.yml"}), "blue", tmp_path, {}, normalise=lambda _: compose)
