"""Faults of a running cluster that no single service reports: each is named, and its next step cures it."""

import json
import time

import pytest

from tests.lab import snapshot
from tests.lab.advice import STATUS, Person
from tests.lab.stack import IMAGE, busybox_image
from tests.waiting import wait_for

pytestmark = [pytest.mark.root, pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/commands/doctor/overlay.py", "metalswarm/docker/packet_filter.py", "metalswarm/host/failure.py")

stack = snapshot.stack
DOCTOR = "metalswarm doctor n4"


@pytest.fixture
def person(stack):
    return Person(stack)


def test_dropped_overlay_packets_are_named(stack, person):
    healthy = person.run(DOCTOR)
    assert healthy.returncode == 0, healthy.stdout
    stack.ssh("n4", "iptables -I INPUT -p udp --dport 4789 -j DROP")
    person.cure(DOCTOR, steps=1)
    assert "from n5 to n4 get no answer; the firewall of n4 may drop 4789/udp" in "".join(stack.said)


def test_a_small_mtu_is_named(stack, person):
    stack.ssh("n4", "ip link set eth0 mtu 1400")
    (advice,) = person.cure(DOCTOR, steps=1)
    assert "they need MTU 1500, but eth0 of n4 has MTU 1400" in "".join(stack.said)
    assert "`clusters.blue.swarm.mtu: 1400`" in advice


def test_forwarding_is_switched_on_again_without_a_restart(stack, person):
    engine = stack.ssh("n4", "echo 0 >/proc/sys/net/ipv4/ip_forward; pidof dockerd")
    assert "[ip-forwarding]" in person.run(DOCTOR).stdout
    person.cure(STATUS, steps=1)
    assert stack.ssh("n4", "cat /proc/sys/net/ipv4/ip_forward; pidof dockerd").split() == ["1", engine]
    person.assert_cured()


def test_a_consul_server_that_was_off_for_eight_days_joins_again(stack, person):
    seen = json.dumps({"last_seen_unix": int(time.time()) - 8 * 86400})
    stack.ssh("n3", f"systemctl stop consul; echo '{seen}' >/var/lib/consul/server_metadata.json")
    stack.ssh("n3", "systemctl start --no-block consul")
    (advice,) = person.cure("pulumi up --refresh", steps=1)
    assert "server_rejoin_age_max" in advice
    person.assert_cured()


def test_a_push_names_the_services_with_the_old_image(stack, person, tmp_path):
    tar = busybox_image(tmp_path)
    stack.load_image("n4", tar)
    run = f"--name old --constraint node.hostname==n4 --stop-grace-period 1s {IMAGE} /bin/busybox sleep 9999"
    stack.ssh("n1", f"docker service create --quiet --no-resolve-image {run}")
    stack.load_image("n5", tar)
    saved = tmp_path / "new.tar"
    rebuilt = f"docker create --name built {IMAGE} other >&2 && docker commit built {IMAGE} >&2 && docker save {IMAGE}"
    built = person.run(f"metalswarm ssh n5 '{rebuilt}' >{saved}")
    assert built.returncode == 0, built.stdout
    person.follow(f"metalswarm image push {saved}")
    assert "service old still runs the old image on n4" in "".join(stack.said)
    wait_for("no old image runs", lambda: "old image" not in person.run(f"metalswarm image push {saved}").stdout)
    stack.ssh("n1", "docker service rm old")


def test_sudo_that_needs_a_terminal_is_named(stack, person):
    rules = "ops ALL=(ALL) NOPASSWD: ALL\\nDefaults requiretty\\n"
    make = "useradd -m ops; cp -r /root/.ssh ~ops; chown -R ops ~ops"
    stack.ssh("n4", f"{make}; printf '{rules}' >/etc/sudoers.d/a")
    stack.inventory["hosts"]["n4"]["ssh"] = {"user": "ops"}
    stack._write()
    for command in (DOCTOR, "pulumi up"):
        assert "next: switch off sudo's option requiretty" in person.run(command).stdout
    stack.ssh("n4", "echo 'Defaults:ops !requiretty' >/etc/sudoers.d/metalswarm")
    assert person.run(DOCTOR).returncode == 0
