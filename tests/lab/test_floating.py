"""A user's own HTTPS proxy and the API behind a floating address, on three managers with a firewall."""

import json
import re
import ssl
import subprocess
from contextlib import contextmanager

import pytest

from tests.engine.project import CHECKOUT
from tests.lab.floating import add_floating, holders, no_failed_request, request
from tests.lab.labs import small_lab
from tests.lab.random_edits.image import program_root
from tests.lab.running_up import RunningUp, unlock
from tests.lab.stack import IMAGE, LabStack
from tests.lab.test_firewall import says
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/floating", "metalswarm/features/service.py")

HOSTS, API = ("n1", "n2", "n3"), 2475
# The request arrives when dockerd accepts no more, like that of a check that has just seen it active.
STOP_DURING_A_CHECK = """
mkdir -p /run/systemd/system/docker.service.d
printf '[Service]\\nExecStopPost=-curl -sm 1 --unix-socket /run/docker.sock http://localhost/_ping\\n' \\
    >/run/systemd/system/docker.service.d/late.conf
systemctl daemon-reload; systemctl stop docker.service
rm /run/systemd/system/docker.service.d/late.conf; systemctl daemon-reload
"""


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab(modern=["n1"]) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"]}
        firewall = {"admins": [str(lab.spec.mirror_address)]}
        stack.fleet["clusters"]["blue"] |= {"manager": {"driver": "none"}, "firewall": firewall}
        add_floating(stack, ports=[443])
        stack.up().expect()
        yield stack


@pytest.fixture(scope="module")
def address(stack):
    return stack.fleet["clusters"]["blue"]["floating"]["address"]


@pytest.fixture(scope="module")
def site(stack, address, tmp_path_factory):
    """Deploy Debian's HAProxy in front of a service. Return a TLS context that trusts the site."""
    folder = stack.project.folder
    for file in (CHECKOUT / "tests/lab/haproxy").iterdir():
        (folder / file.name).write_text(re.sub(r"haproxy:[\d.]+", IMAGE, file.read_text()))
    make = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=site -addext subjectAltName=IP:{address} -keyout -"
    (folder / "site.pem").write_bytes(subprocess.run(make.split(), check=True, capture_output=True).stdout)
    root = program_root(tmp_path_factory.mktemp("image"), "haproxy", "usr/sbin/haproxy", "bin/haproxy")
    for host in HOSTS:
        stack.load_image(host, root)
    stack.fleet["clusters"]["blue"]["stacks"] = {"site": "site.yml"}
    stack.up().expect()
    return ssl.create_default_context(cafile=folder / "site.pem")


@contextmanager
def serving(stack, address, site):
    with no_failed_request(address, 443, tls=site), no_failed_request(address, API, "/_ping", stack.tls()):
        yield


def await_holders(stack, count, hosts=HOSTS):
    wait_for(f"{count} hosts hold the address", lambda: len(holders(stack, *hosts)) == count, seconds=60)


def test_the_api_is_there_before_the_listed_port_has_a_service(stack, address):
    assert not request(address, API, "/nodes", stack.tls())
    (holder,) = holders(stack, *HOSTS)
    assert f"blue: floating address {address} is on {holder}" in says(stack, "status")
    context = json.loads(stack.metalswarm("context", "blue", "--print", "--stack", "dev").stdout)
    assert context["Endpoints"]["docker"]["Host"] == f"tcp://{address}:{API}"
    assert address not in stack.ssh(holder, f"ip address show scope global; ip route get {stack.lab.spec.subnet[1]}")
    assert set(stack.preview("--refresh").expect().changes) == {"same"}


def test_all_engines_restart_without_a_failed_request_also_if_the_update_is_killed(stack, address, site):
    stack.fleet["docker"]["daemon"]["max-concurrent-downloads"] = 4
    with serving(stack, address, site):
        running = RunningUp(stack)
        running.until(f"handed {address} over", seconds=300)
        running.kill()
        unlock(stack)
        assert "floating address: an unfinished update has suspended it" in says(stack, "status", 1)
        stack.project.up(timeout=600).expect()
    says(stack, "status")


@pytest.mark.job("faults")
def test_two_holders_are_a_fault(stack, address):
    deaf = next(host for host in HOSTS if not holders(stack, host))
    rules = "iptables -{0} INPUT -p 112 -j DROP; iptables -{0} OUTPUT -p 112 -j DROP"
    stack.ssh(deaf, rules.format("I"))
    await_holders(stack, 2)
    said = says(stack, "status", 1)
    assert f"is on {' and '.join(holders(stack, *HOSTS))} at once next: let VRRP" in said
    said = says(stack, "doctor", 1)
    assert "VRRP seems blocked" in said
    assert "iptables -I INPUT -p 112 -s $member -j ACCEPT" in said
    stack.ssh(deaf, rules.format("D"))
    await_holders(stack, 1)


@pytest.mark.job("faults")
def test_an_update_fails_instead_of_leaving_a_second_holder(stack, address):
    (holder,) = holders(stack, *HOSTS)
    for host in {*HOSTS} - {holder}:
        stack.ssh(host, "systemctl stop metalswarm-floating")
    for host in HOSTS:
        stack.ssh(host, "iptables -I INPUT -p 112 -j DROP")
    said = " ".join(stack.project.up("--refresh").expect(ok=False).output.split())
    assert f"a second machine holds the floating address {address}" in said
    assert "next: let VRRP" in said
    assert holders(stack, *HOSTS) == [holder]
    for host in HOSTS:
        stack.ssh(host, "iptables -D INPUT -p 112 -j DROP")
    stack.up().expect()
    says(stack, "status")


@pytest.mark.job("faults")
def test_no_holder_is_a_fault_that_a_refresh_repairs(stack, address):
    for host in HOSTS:
        stack.ssh(host, "systemctl disable --now metalswarm-floating")
    assert f"floating address {address} is on no host (n1: " in says(stack, "status", 1)
    # The last holder still serves the API to clients that remember its MAC.
    subprocess.run(["ip", "neighbour", "flush", "to", address], check=True)
    context = stack.metalswarm("context", "blue", "--print", "--stack", "dev")
    assert (stack.address("n1") in context.stdout, "is not used" in context.stderr) == (True, True)
    stack.up("--refresh").expect()
    says(stack, "status")


@pytest.mark.job("faults")
def test_the_address_leaves_a_stopped_engine_and_does_not_start_it(stack):
    (holder,) = holders(stack, *HOSTS)
    stack.ssh(holder, STOP_DURING_A_CHECK)
    await_holders(stack, 1, {*HOSTS} - {holder})
    assert stack.ssh(holder, "systemctl is-active docker; systemctl start docker") == "inactive"
    wait_for("the manager is back", lambda: not stack.metalswarm("status", "--stack", "dev").returncode, seconds=120)


@pytest.mark.job("faults")
def test_a_hung_engine_holds_the_address_only_while_no_other_host_serves_the_port(stack):
    hung = next(host for host in HOSTS if not holders(stack, host))
    signal = "systemctl kill --kill-whom=main --signal={} docker.service".format
    stack.ssh(hung, signal("STOP"))
    try:
        verdict = "cat /run/metalswarm-floating/verdict"
        wait_for("its check fails", lambda: "does not answer" in stack.ssh(hung, verdict), interval=1)
        stack.ssh(hung, "systemd-run --unit=site systemd-socket-activate --accept --listen=0.0.0.0:443 true")
        wait_for("it holds the address", lambda: holders(stack, *HOSTS) == [hung], interval=1)
        stack.ssh(hung, "systemctl stop site")
        await_holders(stack, 1, {*HOSTS} - {hung})
    finally:
        stack.ssh(hung, signal("CONT"))
    wait_for("the manager is back", lambda: not stack.metalswarm("status", "--stack", "dev").returncode, seconds=120)


@pytest.mark.job("faults")
@pytest.mark.parametrize("how", [(), ("--hard",)], ids=["shutdown", "cut"])
def test_the_address_leaves_a_host_without_power_and_does_not_return(stack, address, how):
    (holder,) = holders(stack, *HOSTS)
    stack.metalswarm("power", holder, "off", *how, "--yes", "--stack", "dev").check_returncode()
    assert not request(address, API, "/_ping", stack.tls())
    (successor,) = holders(stack, *({*HOSTS} - {holder}))
    assert f"{address} is on {successor}" in says(stack, "status", 1)
    stack.metalswarm("power", holder, "on", "--yes", "--stack", "dev").check_returncode()
    wait_for("the host is back", lambda: not stack.metalswarm("status", "--stack", "dev").returncode, seconds=180)
    assert holders(stack, *HOSTS) == [successor]


def test_a_demoted_holder_hands_the_address_over(stack, address, site):
    (holder,) = holders(stack, *HOSTS)
    stays = next(host for host in HOSTS if host != holder)
    stack.fleet["clusters"]["blue"]["managers"] = [stays]
    with no_failed_request(address, API, "/_ping", stack.tls()):
        stack.up().expect()
    assert holders(stack, *HOSTS) == [stays]
    assert not request(address, 443, tls=site)
