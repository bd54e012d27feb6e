"""Configuration and decisions of the floating address. `tests/lab/test_floating*.py` have real packets."""

import subprocess
from collections import defaultdict
from types import SimpleNamespace

import pytest
from pulumi.output import Unknown

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import SettingsError
from metalswarm.features.firewall.files import render_rules
from metalswarm.features.firewall.plan import FEATURE as FIREWALL
from metalswarm.features.floating import handover
from metalswarm.features.floating.answers import Candidate, Connections, Survey
from metalswarm.features.floating.files import SCRIPT
from metalswarm.features.floating.plan import FEATURE, objection
from metalswarm.features.floating.spec import FloatingSpec, candidates
from metalswarm.features.floating.status import count_holders
from metalswarm.host.script import HostScript, parse_result
from metalswarm.netboot.server.dnsmasq import find_address
from metalswarm.runtime.provider.process import process
from tests.lab.scenario import patched
from tests.unit.features.conftest import _BASE, _FACTS
from tests.unit.previewing import PROVIDERS, preview_of, registered
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import OWNER, document, small_fleet

ADDRESS, MAC = "10.0.0.100", "52:54:00:00:00:99"


def fleet(root, more=None, **keys):
    edit = {"clusters": {"blue": {"floating": {"address": ADDRESS} | keys}}}
    return small_fleet(root, patched(patched(document(), more or {}), edit), **(_FACTS if more else {}))


@pytest.mark.parametrize(
    ("keys", "said"),
    [({"address": "10.0.0.100/24"}, "without a prefix length"),
     ({"address": "fd00::1"}, "an IPv4 address"),
     ({"address": "224.0.0.18"}, "is not an address for a host"),
     ({"address": "10.0.0.2"}, "clusters.blue.floating.address = 10.0.0.2: belongs to n2"),
     ({"address": "10.0.0.5"}, "belongs to n5"),
     ({"ports": [0]}, "floating.ports"),
     ({"pools": ["spare"]}, "spare: has no host in blue; allowed: core")],
)  # fmt: skip
def test_bad_values_are_refused(tmp_path, keys, said):
    with pytest.raises(SettingsError, match=said):
        fleet(tmp_path, **keys)


def test_a_configured_network_or_vlan_must_contain_the_address(tmp_path):
    network = {"vlans": {"front": {"id": 40, "subnet": "10.80.0.0/24"}}}
    more = patched(_BASE, {"pools": {"core": {"network": network}}})
    assert candidates(fleet(tmp_path, more, address="10.80.0.100"), "blue")
    with pytest.raises(SettingsError, match=r"10\.80\.1\.100: is outside the networks of n1"):
        fleet(tmp_path, more, address="10.80.1.100")


def test_only_managers_serve_the_api_and_restart_for_it(tmp_path):
    before, managers, pool = small_fleet(tmp_path), fleet(tmp_path), fleet(tmp_path, pools=["core"], ports=[443])
    assert candidates(managers, "blue") == {"n1": FloatingSpec(ADDRESS, api=2475)}
    assert candidates(pool, "blue")["n1"] == FloatingSpec(ADDRESS, (443,), peers=("10.0.0.2",))
    assert ADDRESS in EngineSpec.of(managers, "n1").subjects()[1]
    (line,) = [line for line in preview_of(before, managers).lines if "Docker Engine restarts" in line]
    assert ("n1" in line, "n2" in line, "floating address" in line) == (True, False, True)
    assert "restarts" not in "".join(preview_of(before, pool).lines)


def test_nothing_is_installed_on_a_host_that_is_switched_off(tmp_path):
    before = fleet(tmp_path, pools=["core"], ports=[443])
    spare = {"pools": {"core": {"hosts": ["n1"]}, "spare": {"hosts": ["n2", "n4"]}}}
    preview_of(before, fleet(tmp_path, spare, pools=["core"], ports=[443]))
    # Pulumi asks this about each resource that depends on a replaced one.
    olds = arriving(registered(before)["HostReady n2"].inputs)
    assert PROVIDERS["HostReady"].diff("n2", olds, {**olds, "parent_id": Unknown()}).replaces
    lines = process.preview.report().lines
    assert "n2 is switched off" in lines
    assert [line for line in lines if "keepalived" in line] == []


def test_only_a_cluster_with_an_address_admits_vrrp(tmp_path):
    more = {"firewall": {"admins": ["10.77.9.0/24"]}}
    fleets = (fleet(tmp_path, more), small_fleet(tmp_path, document() | more))
    assert ["VRRP" in render_rules(FIREWALL.spec(one, "n1")) for one in fleets] == [True, False]


def test_a_boot_service_does_not_answer_at_the_floating_address(tmp_path):
    own = [{"local": ADDRESS, "prefixlen": 32, "label": "floating"}, {"local": "10.0.0.1", "prefixlen": 24}]
    assert str(find_address([{"ifname": "eth0", "addr_info": own}], fleet(tmp_path, _BASE).boot[0])) == "10.0.0.1/24"


@pytest.mark.parametrize(
    ("survey", "ours", "said"),
    [(Survey(network="10.0.0.0/24"), False, None),
     (Survey(network="10.0.0.0/24", other=(MAC,)), True, None),
     (Survey(network="10.0.0.0/24", other=(MAC,)), False, "is in use"),
     (Survey(network="10.0.0.0/24", holds=True), True, "is in use"),
     (Survey(network="10.0.0.100/30"), False, "is outside its networks"),
     (Survey(), True, "is outside its networks")],
)  # fmt: skip
def test_a_host_refuses_an_address_that_cannot_work(survey, ours, said):
    found = objection(ADDRESS, survey, ours=ours)
    assert (found and found[0]) == said


@pytest.mark.parametrize(
    ("answers", "holders", "fault"),
    [({"n1": {"holds": True}, "n2": {"other": (MAC,)}}, ("n1",), ""),
     ({"n2": {"other": (MAC,)}}, (MAC,), ""),  # n1 is on hold
     ({"n1": {"other": (MAC,)}, "n2": {"other": (MAC,)}}, (MAC,), "an unknown machine"),
     ({"n1": {"holds": True, "other": (MAC,)}}, ("n1", MAC), "an unknown machine"),
     ({"n1": {"holds": True, "other": (MAC,)}, "n2": {"holds": True}}, ("n1", "n2"), "on n1 and n2 at once"),
     ({"n2": {"unfit": "Docker Engine is stopped"}}, (), "no host (n1: not asked; n2: Docker Engine is stopped)")],
)  # fmt: skip
def test_status_counts_the_holders(answers, holders, fault):
    answers = {name: Candidate(address=ADDRESS, **words) for name, words in answers.items()}
    found = count_holders("blue", ADDRESS, ("n1", "n2"), answers)
    assert (found.holders, bool(found.problem)) == (holders, bool(fault))
    assert not fault or fault in found.problem.text


@pytest.mark.parametrize(
    ("port", "image", "count"),
    [("443:80/tcp in host mode", "b", 1), ("443:80/tcp in host mode", "a", 0), ("443:80/tcp", "b", 0),
     ("80:443/tcp in host mode", "b", 0)],
)  # fmt: skip
def test_the_preview_announces_the_gap_of_a_service_in_host_mode(tmp_path, port, image, count):
    def plan(image):
        service = {"image": image, "ports": [port], "networks": [], "deploy.mode": "global"}
        service["deploy.update_config.parallelism"] = "1"
        return {"site": defaultdict(dict, services={"site_proxy": service})}

    lines = FEATURE.describe_outages(fleet(tmp_path, ports=[443]), {"blue": StacksUpdate(plan("a"), plan(image))})
    assert [*lines] == [f"blue: {ADDRESS}:443 may fail for a few seconds while service site_proxy is updated"] * count


def test_a_handover_names_the_next_holder_so_that_no_host_on_hold_takes_over(begin, monkeypatch):
    floating = {"clusters": {"blue": {"floating": {"address": ADDRESS, "pools": ["core"]}}}}
    begin(patched(document(), floating | {"pools": {"core": {"hosts": ["n1", "n2", "n5"]}}}))
    calls = []

    def ask(script, ssh, result, *_):
        host = ssh.access.host
        if result is Connections:
            return Connections(0)
        holds = host == ("n2" if calls else "n1")
        return Candidate(address=ADDRESS, own=f"10.0.0.{host[1]}", running=True, ready=True, holds=holds)

    def connect(ctx, host):
        return SimpleNamespace(access=SimpleNamespace(host=host))

    monkeypatch.setattr(HostScript, "ask", ask)
    monkeypatch.setattr(HostScript, "run", lambda script, ssh, *arguments: calls.append((ssh.access.host, *arguments)))
    for module in ("peers", "handover"):
        monkeypatch.setattr(f"metalswarm.features.floating.{module}.connect", connect)
    handover.hand_over(process.ctx(OWNER), connect(None, "n1"))
    assert calls == [("n2", "expect", "10.0.0.1"), ("n1", "suspend", "10.0.0.2")]


@pytest.mark.root
@pytest.mark.parametrize(
    ("address", "network"),
    [("10.99.0.100", "10.99.0.11/25"), ("10.99.0.200", "10.99.7.11/16"), ("192.168.1.9", "192.168.0.1/23"),
     ("192.168.2.9", ""), ("172.17.0.9", "")],
)  # fmt: skip
def test_a_host_finds_the_network_also_if_dhcpcd_has_set_its_route(address, network):
    host = """
        ip link add lan0 type veth peer name docker0; ip link set lan0 up; ip link set docker0 up
        ip address add 172.17.0.1/16 dev docker0
        for own in 10.99.7.11/16 10.99.0.11/25 192.168.0.1/23; do ip address add $own dev lan0 noprefixroute; done
        ip route add 10.99.0.0/25 dev lan0 proto dhcp scope link src 10.99.0.11 metric 1002
        arping() { :; }
    """
    output = subprocess.check_output(["unshare", "-n", "sh", "-ec", host + SCRIPT.text, "sh", "survey", address])
    assert parse_result(Survey, output.decode()).network == network


@pytest.mark.integration
@pytest.mark.parametrize(
    ("mode", "pools", "warns"), [("host", [], True), ("ingress", [], False), ("host", ["core"], False)]
)
def test_a_port_that_no_possible_holder_serves_is_named_with_the_edit(tmp_path, mode, pools, warns):
    (tmp_path / "site.yml").write_text(f"""
        services:
          proxy:
            image: proxy:1
            ports: [{{target: 443, published: 443, mode: {mode}}}]
            deploy: {{placement: {{constraints: [node.role == worker]}}}}
    """)
    wanted = fleet(tmp_path, {"clusters": {"blue": {"stacks": {"site": "site.yml"}}}}, ports=[443], pools=pools)
    prepared = prepare_stacks(wanted, "blue", tmp_path, {}, normalise=normalise_here)
    notes = [note for note in prepared.notes if "port 443" in note and "floating.pools: [core]`" in note]
    assert len(notes) == warns
    unchanged = prepared.plan(b"seed")
    assert [*StacksUpdate(unchanged, unchanged, findings=prepared.findings).additions()] == notes


def test_an_evicted_holder_is_a_fault():
    answers = {"n2": Candidate(address=ADDRESS, other=(MAC,))}
    problem = count_holders("blue", ADDRESS, ("n1", "n2"), answers, evicted=["n1"]).problem
    assert "may be the evicted host n1" in problem.text
    assert problem.next_step().startswith("disconnect the power of n1")
