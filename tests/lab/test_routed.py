"""The network of a routed lab, without a cluster."""

import re
from subprocess import check_output

import pytest

from lab.mirror import ensure_program
from lab.router import ROUND_TRIP, Visitor
from tests.lab.fleets import reinstall_all
from tests.lab.internet import Capture, open_ports, public_address
from tests.lab.labs import small_lab, ssh, traces
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.full]
COVERS = ("lab/router.py", "tools/kernel.py")

HOSTS = ("n1", "n2", "n3")
SERVE = "systemd-run systemd-socket-activate --accept --inetd --listen 0.0.0.0:81 ss -Htn sport = :81"


def test_hosts_are_far_apart_and_one_is_behind_nat() -> None:
    with small_lab(routed=True) as lab, Capture(lab.spec, b"in the clear") as capture:
        spec = lab.spec
        reinstall_all(lab, HOSTS)
        public = {host: public_address(spec, host) for host in HOSTS}
        for host in HOSTS:
            ssh(lab, host, f"{SERVE} && curl -fsSI {spec.mirror_url}/{spec.system}/Packages")
            assert (public[host] in ssh(lab, host, "ip address")) == (host != "n3")
            for other in {*HOSTS} - {host}:
                fastest = re.findall(r"= ([\d.]+)/", ssh(lab, host, f"ping -qc 10 -i 0.05 {public[other]}"))[0]
                assert ROUND_TRIP <= float(fastest) / 1000 < 1.5 * ROUND_TRIP
        assert f" {public['n3']}:" in ssh(lab, "n3", f"bash -c 'cat </dev/tcp/{public['n1']}/81'")
        for visitor in Visitor:
            found = [open_ports(spec, visitor, host, [22, 81, 82], seconds=2) for host in HOSTS]
            assert found == [{22, 81}, {22, 81}, {22}]

        assert not capture.readable
        ssh(lab, "n3", f"bash -c 'echo in the clear >/dev/udp/{public['n2']}/4789'")
        wait_for("the capture has the datagram", lambda: bool(capture.readable))
        seen = {(flow.host, flow.destination, flow.ports[1]) for flow in capture.so_far() if flow.kind == "udp"}
        assert seen == {("n3", public["n2"], 4789)}
        assert "default" not in check_output(["ip", "-netns", spec.switch, "route"], text=True), "a way out of the lab"
        assert not lab.up()
    assert not any(traces(spec.name)[kind] for kind in ("namespaces", "links", "processes"))


@pytest.mark.job("own_kernel")
@pytest.mark.built_kernel
def test_the_built_kernel_has_what_a_private_network_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("METALSWARM_LAB_KERNEL", str(ensure_program("kernel")))
    with small_lab(hosts=1, routed=True, own_kernel=True) as lab:
        reinstall_all(lab, ["n1"])
        assert open_ports(lab.spec, Visitor.STRANGER, "n1", [22, 81]) == {22}
        assert ssh(lab, "n1", "ip link add wg0 type wireguard && wg show interfaces") == "wg0"
        ssh(lab, "n1", "apt-get -qq update && apt-get -qq install --yes --no-install-recommends nftables")
        chain = "chain arrive { type filter hook prerouting priority 0; fib daddr type local ct state new counter; }"
        assert "fib daddr" in ssh(lab, "n1", f"nft 'table inet check {{ {chain}; }}' && nft list table inet check")
        assert "IP Virtual Server" in ssh(lab, "n1", "docker info >/dev/null && cat /proc/net/ip_vs")
