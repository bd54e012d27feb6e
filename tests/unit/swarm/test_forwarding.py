"""The rules and sockets of a node, as Docker 26.1 and 29.8 leave them, compared with a service."""

import os
import subprocess

import pytest

from metalswarm.host.script import parse_result
from metalswarm.model.service import Service
from metalswarm.model.task import Task
from metalswarm.swarm.network.forwarding import _READ, Answer, Forwarding, _forwarding_of, _Output
from metalswarm.swarm.network.port_gaps import Published, describe_gaps, find_gaps

SANDBOX = """\
sandbox 1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever preferred_lft forever
sandbox 9: eth1    inet 172.18.0.2/16 brd 172.18.255.255 scope global eth1\\       valid_lft forever
sandbox -A POSTROUTING -d 172.30.0.0/24 -m ipvs --ipvs -j SNAT --to-source 172.30.0.2
sandbox -P PREROUTING ACCEPT
sandbox -A PREROUTING -p tcp -m tcp --dport 80 -j MARK --set-xmark 0x100/0xffffffff
sandbox -A PREROUTING -p tcp -m tcp --dport 80 -j MARK --set-xmark 0x10a/0xffffffff
sandbox -A PREROUTING -p tcp -m tcp --dport 82 -j MARK --set-xmark 0x10a/0xffffffff
sandbox -A PREROUTING -p udp -m udp --dport 53 -j MARK --set-xmark 0x10b/0xffffffff
sandbox IP Virtual Server version 1.2.1 (size=4096)
sandbox Prot LocalAddress:Port Scheduler Flags
sandbox   -> RemoteAddress:Port Forward Weight ActiveConn InActConn
sandbox FWM  00000100 rr
sandbox FWM  0000010A rr
sandbox   -> AC1E0004:0000      Masq    1      0          0
sandbox   -> AC1E0005:0000      Masq    0      2          0
sandbox FWM  0000010B rr
sandbox   -> AC1E0010:0000      Masq    1      0          0
"""
HOST_MODE = "host -A DOCKER ! -i docker_gwbridge -p tcp -m tcp --dport 82 -j DNAT --to-destination 172.18.0.3:80\n"
DOCKER_26 = f"""{SANDBOX}{HOST_MODE}\
host -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
host -A DOCKER-INGRESS -p udp -m udp --dport 53 -j DNAT --to-destination 172.18.0.2:53
host -A DOCKER-INGRESS -p tcp -m tcp --dport 80 -j DNAT --to-destination 172.18.0.2:80
host -A DOCKER-INGRESS -j RETURN
"""
DOCKER_29_8 = f"""{SANDBOX}{HOST_MODE}\
host -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
host -A DOCKER ! -i docker_gwbridge -p udp -m udp --dport 53 -j DNAT --to-destination 172.18.0.2:53
host -A DOCKER ! -i docker_gwbridge -p tcp -m tcp --dport 80 -j DNAT --to-destination 172.18.0.2:80
"""
UNKNOWN = {
    "no sandbox": "",
    "no rules on the host": SANDBOX,
    "no iptables in the sandbox": "".join(line for line in DOCKER_29_8.splitlines(True) if "sandbox -A" not in line),
    "other marks": DOCKER_29_8.replace("-m tcp --dport 80 -j MARK", "-m multiport --dports 80 -j MARK"),
    "other balancers": DOCKER_29_8.replace("FWM  0000010A", "TCP  AC120002:0050"),
}


def parse_forwarding(output: str) -> Forwarding:
    return _forwarding_of(parse_result(_Output, output))


def task(address, node="node-1"):
    attachments = [{"Network": {"Spec": {}}, "Addresses": ["172.30.0.4/24"]}]
    if address:
        attachments.append({"Network": {"Spec": {"Ingress": True}}, "Addresses": [f"172.30.0.{address}/24"]})
    status = {"State": "running", "ContainerStatus": {"ContainerID": f"c{address}"}}
    return Task.of({"ID": f"t{address}", "NodeID": node, "NetworksAttachments": attachments, "Status": status})


def service(*ports):
    pairs = (port.split("/") for port in ports)
    entries = [{"Protocol": kind, "PublishedPort": int(number), "TargetPort": 8000} for number, kind in pairs]
    return Service("s", {}, endpoint={"Ports": entries})


def gaps_of(output, ports, addresses, answers=None):
    seen = parse_forwarding(output)
    published = Published.of(service(*ports), [*map(task, addresses)], ())
    return [gap for number in "21" for gap in find_gaps(f"n{number}", f"node-{number}", seen, answers or {}, published)]


@pytest.mark.parametrize("output", [DOCKER_26, DOCKER_29_8])
def test_the_rules_of_both_engines_are_read_alike(output):
    backends = {"80/tcp": {"172.30.0.4"}, "82/tcp": {"172.30.0.4"}, "53/udp": {"172.30.0.16"}}
    assert parse_forwarding(output) == Forwarding(backends, frozenset(["80/tcp", "53/udp"]))


@pytest.mark.parametrize("output", [DOCKER_26, DOCKER_29_8])
@pytest.mark.parametrize(
    ("ports", "addresses", "expected"),
    [
        (["80/tcp"], [4], ""),
        (["53/udp"], [16], ""),
        (["81/tcp"], [], ""),
        (["80/tcp", "81/tcp"], [4], "port 81/tcp is closed on n1, n2"),
        (["80/tcp", "81/tcp"], [6], "ports 80/tcp, 81/tcp are closed on n1, n2"),
        (["80/tcp"], [None], "port 80/tcp is closed on n1, n2"),
        (["80/tcp"], [4, 5], "port 80/tcp is forwarded to only 1 of 2 tasks on n1, n2"),
        (
            ["53/tcp"],
            [16],
            "port 53/tcp is closed on n1, n2; port 53/udp is no longer published, but still open on n1, n2",
        ),
    ],
)
def test_known_rules_judge_the_ports_that_no_connection_can(output, ports, addresses, expected):
    gaps = gaps_of(output, ports, addresses)
    assert describe_gaps(gaps) == expected
    assert all(gap.is_explained and gap.is_local == (gap.host == "n1") for gap in gaps)


@pytest.mark.parametrize("form", UNKNOWN)
def test_with_unknown_rules_only_a_connection_judges_a_port(form):
    def judged(answer):
        gaps = gaps_of(UNKNOWN[form], ["80/tcp"], [4], {"80/tcp": answer} if answer else {})
        return describe_gaps(gaps), any(gap.is_explained for gap in gaps)

    assert judged(Answer.ACCEPTED) == ("", False)
    assert judged(Answer.REFUSED) == ("port 80/tcp is closed on n1, n2", True)
    assert judged(Answer.SILENT) == ("port 80/tcp is not answering on n1, n2", False)
    assert judged(Answer.TAKEN) == ("port 80/tcp is answered by a program outside Docker on n1, n2", False)
    unchecked = "port 80/tcp is impossible to check with a connection, and not found in Docker's rules on n1, n2"
    assert judged(None) == (unchecked, False)


def test_an_open_port_that_the_rules_lack_discredits_all_rules_of_the_node():
    gaps = gaps_of(DOCKER_29_8, ["81/tcp", "54/udp"], [4], {"81/tcp": Answer.ACCEPTED})
    assert [(gap.port, gap.is_explained) for gap in gaps] == [("54/udp", False)] * 2


@pytest.mark.parametrize("answer", [Answer.REFUSED, Answer.SILENT])
def test_a_port_that_a_firewall_blocks_is_reported_without_a_cure(answer):
    gaps = gaps_of(DOCKER_29_8, ["80/tcp"], [4], {"80/tcp": answer})
    assert [gap.is_explained for gap in gaps] == [False, False]


def test_the_rules_tell_which_tasks_are_behind_an_open_port():
    gaps = gaps_of(DOCKER_29_8, ["80/tcp"], [4, 5], {"80/tcp": Answer.ACCEPTED})
    assert describe_gaps(gaps) == "port 80/tcp is forwarded to only 1 of 2 tasks on n1, n2"


def test_an_open_udp_port_need_not_answer():
    assert not gaps_of("", ["53/udp"], [16], {"53/udp": Answer.SILENT})


@pytest.mark.parametrize(
    ("sockets", "tried"),
    [
        (["c4 tcp 0.0.0.0:8000", "c5 tcp *:8000"], ["80/tcp"]),
        (["c4 tcp 172.30.0.4:8000", "c5 tcp *:8000"], ["80/tcp"]),
        (["c4 tcp 0.0.0.0:8000"], []),
        (["c4 tcp 127.0.0.1:8000", "c5 tcp *:8000"], []),
        (["c4 tcp [::]:8000", "c5 tcp *:8000"], []),
        (["c4 tcp *:80", "c5 tcp *:80"], []),
        (["c4 udp *:8000", "c5 udp *:8000"], ["54/udp"]),
    ],
)
def test_a_port_is_tried_if_all_tasks_listen_and_udp_only_without_rules(sockets, tried):
    seen = parse_forwarding(DOCKER_29_8 + "".join(f"socket {line}\n" for line in sockets))
    published = Published.of(service("80/tcp", "53/udp", "54/udp"), [task(4), task(5)], seen.listeners)
    assert published.to_try(seen) == tried


def test_only_ingress_ports_are_on_every_node():
    ports = [
        {"Protocol": "udp", "PublishedPort": 30000, "TargetPort": 53, "PublishMode": "ingress"},
        {"Protocol": "tcp", "PublishedPort": 443, "TargetPort": 443, "PublishMode": "host"},
    ]
    assert Service("s", {}, endpoint={"Ports": ports}).ingress_targets == {"30000/udp": "53/udp"}
    assert Service("s", {}).ingress_targets == {}


def test_a_sandbox_that_is_not_found_makes_the_rules_unknown_instead_of_empty():
    programs = f"modprobe() {{ :; }}; sed() {{ :; }}; systemctl() {{ echo {os.getpid()}; }}\n"
    done = subprocess.run(["sh", "-euc", programs + _READ.text], capture_output=True, text=True, check=True)
    assert parse_forwarding(done.stdout).backends is None
