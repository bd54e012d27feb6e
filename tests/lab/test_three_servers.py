"""The guide "Three rented servers" as it stands, with the checks of a careful owner between its sections.

The tests build on each other, but a failed check does not stop the later ones.
"""

import hashlib
import re
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import pytest

from lab.mirror import ensure_program
from lab.router import Visitor
from tests.acme import visit
from tests.lab.internet import Capture, Flow, entered, open_ports, public_address
from tests.lab.labs import small_lab, ssh
from tests.lab.three_servers import DOMAIN, Reader, guide_reader
from tests.waiting import wait_for

pytestmark = [
    pytest.mark.lab,
    pytest.mark.engine,
    pytest.mark.full,
    pytest.mark.story,
    pytest.mark.lengthy,
    pytest.mark.alone,
    pytest.mark.built_kernel,
    pytest.mark.job("own_kernel"),
]
COVERS = (
    "docs/rented-servers.md",
    "lab/router.py",
    "metalswarm/features/firewall",
    "metalswarm/features/private_network",
    "tools/kernel.py",
)

FIRST, LATER = ("n1", "n2", "n3"), ("n1", "n3", "n4")
SSH, PUBLISHED, TUNNEL = 22, {80, 443, 8080}, 51820
MARK, SIZE = "only for the containers", 20 * 2**20
DIGEST = hashlib.sha256((f"{MARK}\n".encode() * (SIZE // len(MARK)))[:SIZE]).hexdigest()
WEB = "$(docker ps -qf name=site_web)"


@pytest.fixture(scope="module")
def reader(pulumi_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    """The hosts have Linux's WireGuard and ingress ports, like rented servers."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("METALSWARM_LAB_KERNEL", str(ensure_program("kernel")))
        with (
            small_lab(hosts=4, routed=True, own_kernel=True) as lab,
            guide_reader(lab, pulumi_bin, tmp_path_factory.mktemp("reader")) as reader,
        ):
            yield reader


@pytest.fixture(scope="module", autouse=True)
def capture(reader: Reader) -> Iterator[Capture]:
    with Capture(reader.lab.spec, MARK.encode()) as capture:
        yield capture


def deploy(reader: Reader) -> None:
    reader.rent(*FIRST)
    for heading in ("Log in once", "Create the project", "Point the domain at the servers", "Deploy"):
        reader.follow(heading)


def test_the_site_is_served(reader: Reader) -> None:
    deploy(reader)
    assert_served(reader, FIRST)


def test_a_stranger_reaches_only_ssh_and_the_published_ports(reader: Reader) -> None:
    deploy(reader)
    assert_closed(reader, FIRST)


def test_large_files_pass_between_containers(reader: Reader, capture: Capture) -> None:
    deploy(reader)
    assert_transfers(reader, capture, [("n1", "n3"), ("n3", "n2")])
    # Requests in a row reach one task each.
    for _ in FIRST:
        assert hashlib.sha256(download(reader, "n1", "/large")).hexdigest() == DIGEST


def test_the_cluster_survives_a_reboot(reader: Reader) -> None:
    def boots() -> set[str]:
        return {ssh(reader.lab, host, "cat /proc/sys/kernel/random/boot_id") for host in FIRST}

    deploy(reader)
    before = reader.home / "boots"
    reader.once("note the boots", lambda: before.write_text(" ".join(boots())))
    reader.follow("Reboot the servers")
    assert boots().isdisjoint(before.read_text().split())
    assert_served(reader, FIRST)
    assert_closed(reader, FIRST)


def test_visitors_use_the_next_address_when_a_server_is_gone(reader: Reader) -> None:
    deploy(reader)
    reader.follow("Reboot the servers")
    reader.once("lose n2", reader.lab.host("n2").kill)
    dead_first = ",".join(public_address(reader.lab.spec, host) for host in ("n2", "n1"))
    request = f"curl --connect-timeout 20 --resolve {DOMAIN}:443:{dead_first} https://{DOMAIN}"
    assert set(reader.terminal.type(request).split()) & tasks(reader, ["n1", "n3"])


def test_the_cluster_survives_the_replacement_of_a_server(reader: Reader, capture: Capture) -> None:
    def running() -> str:
        show = "systemctl show -p InvocationID docker consul wg-quick@metalswarm0; docker ps -q"
        return " ".join(ssh(reader.lab, host, show) for host in ("n1", "n3"))

    deploy(reader)
    reader.follow("Reboot the servers")
    reader.once("lose n2", reader.lab.host("n2").kill)
    reader.rent("n4")
    before = running()
    reader.follow("Replace a server")
    assert_served(reader, LATER)
    assert_transfers(reader, capture, [("n4", "n3")])
    assert_closed(reader, LATER)
    assert [len(ssh(reader.lab, host, "wg show metalswarm0 peers").split()) for host in LATER] == [2, 2, 2]
    assert running() == before


def test_status_and_curl_succeed_wherever_the_guide_has_them(reader: Reader) -> None:
    deploy(reader)
    assert not reader.complaints, "\n".join(reader.complaints)


def test_the_hosts_have_sent_no_cluster_traffic_outside_the_tunnel(reader: Reader, capture: Capture) -> None:
    deploy(reader)
    spec, flows = reader.lab.spec, capture.so_far()
    hosts = {public_address(spec, host.name) for host in spec.machines}

    def is_tunnel(flow: Flow) -> bool:
        # A host whose tunnel has not started yet answers with "port unreachable".
        is_refusal = (flow.kind, flow.ports) == ("icmp", (3, 3))
        return flow.destination in hosts and (is_refusal or (flow.kind == "wireguard" and TUNNEL in flow.ports))

    assert {flow.host for flow in flows if flow.kind == "wireguard"} >= {*LATER}
    assert not {flow: size for flow, size in flows.items() if not is_tunnel(flow)}
    assert not capture.readable


def tasks(reader: Reader, hosts: Sequence[str]) -> set[str]:
    """Return the names with which the site's tasks on these hosts answer."""
    return {ssh(reader.lab, host, f"echo {WEB}") for host in hosts}


def download(reader: Reader, host: str, path: str = "/") -> bytes:
    """Ask port 8080 as a stranger; return the error if there is one."""
    spec = reader.lab.spec
    with (
        entered(Visitor.STRANGER.namespace(spec)),
        closing(HTTPConnection(public_address(spec, host), 8080, timeout=30)) as site,
    ):
        try:
            site.request("GET", path)
            return site.getresponse().read()
        except (OSError, HTTPException) as error:
            return repr(error).encode()


def assert_answers(what: str, request: Callable[[], str], expected: set[str]) -> None:
    """Wait until six requests in a row succeed, and reach all these tasks."""
    answers: list[str] = []

    def reaches_all() -> bool:
        answers.append(request().strip())
        return len(answers) >= 6 and set(answers[-6:]) == expected

    try:
        wait_for(what, reaches_all, seconds=120)
    finally:
        print(f"{what}: expected {expected}, got {answers}")


def assert_served(reader: Reader, hosts: Sequence[str]) -> None:
    """All hosts are managers, and each address of the domain leads to the tasks on all of them."""
    spec = reader.lab.spec
    nodes = ssh(reader.lab, "n3", "docker node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'")
    assert sorted(nodes.replace("Leader", "Reachable").splitlines()) == [f"{host} Ready Reachable" for host in hosts]
    everywhere = tasks(reader, hosts)

    def by_https(host: str) -> str:
        with entered(Visitor.STRANGER.namespace(spec)):
            page = visit(public_address(spec, host), DOMAIN, reader.roots)
        return page.error or page.text

    assert reader.in_dns == [host for host in hosts if host != "n3"]
    for host in reader.in_dns:
        assert_answers(f"HTTPS at {host}", lambda host=host: by_https(host), everywhere)
        assert_answers(f"port 8080 of {host}", lambda host=host: download(reader, host).decode(), everywhere)


def assert_closed(reader: Reader, hosts: Sequence[str]) -> None:
    """Try every port on which a host listens."""
    lab = reader.lab
    for host in hosts:
        sockets = re.findall(r"^(tcp|udp) .*?:(\d+) ", ssh(lab, host, "ss -Hlntu"), re.MULTILINE)
        tcp, udp = ({int(port) for kind, port in sockets if kind == wanted} for wanted in ("tcp", "udp"))
        assert tcp >= {2376, 2377, 7946, 8300, 8501}
        assert udp >= {4789, 7946, 8301}
        is_behind_nat = lab.spec.machine(host).is_behind_nat
        expected = {SSH} if is_behind_nat else {SSH, *PUBLISHED}
        assert open_ports(lab.spec, Visitor.STRANGER, host, tcp | PUBLISHED) == expected, host
        if not is_behind_nat:
            assert admitted_datagrams(reader, host, udp | {TUNNEL}) == {TUNNEL}, host


def admitted_datagrams(reader: Reader, host: str, ports: set[int]) -> set[int]:
    """Count a stranger's datagrams before and behind the host's rules, because an open port need not answer."""
    lab = reader.lab

    def counted(chain: str) -> set[int]:
        listed = ssh(lab, host, f"nft list chain inet probe {chain}")
        return {int(port) for port in re.findall(r"dport (\d+) counter packets [1-9]", listed)}

    def all_arrive() -> bool:
        with entered(Visitor.STRANGER.namespace(lab.spec)), socket.socket(type=socket.SOCK_DGRAM) as probe:
            for port in ports:
                probe.sendto(b"hello", (public_address(lab.spec, host), port))
        return counted("before") == ports

    rules = "".join(f"ip saddr {Visitor.STRANGER.interface.ip} udp dport {port} counter; " for port in ports)
    hooks = {"before": "prerouting priority -400", "behind": "input priority 400"}
    chains = "".join(f"chain {name} {{ type filter hook {hook}; {rules}}}; " for name, hook in hooks.items())
    ssh(lab, host, f"nft 'table inet probe {{ {chains}}}'")
    try:
        wait_for("the datagrams arrive", all_arrive)
        return counted("behind")
    finally:
        ssh(lab, host, "nft delete table inet probe")


def assert_transfers(reader: Reader, capture: Capture, pairs: Sequence[tuple[str, str]]) -> None:
    """The container on the second host of each pair downloads a file from the container on the first."""
    lab, addresses = reader.lab, {}
    networks = "{{range $name, $it := .NetworkSettings.Networks}}{{$name}} {{println $it.IPAddress}}{{end}}"
    for host in {host for pair in pairs for host in pair}:
        write = f"docker exec {WEB} sh -c 'yes {MARK} | head -c {SIZE} >/large'"
        listed = ssh(lab, host, f"{write} && docker inspect -f '{networks}' {WEB}", seconds=120)
        addresses[host] = next(line.split()[1] for line in listed.splitlines() if not line.startswith("ingress "))

    def transfer(source: str, target: str) -> None:
        def tunnelled() -> int:
            path = (source, public_address(lab.spec, target), "wireguard")
            return sum(size for flow, size in capture.so_far().items() if flow[:3] == path)

        before = tunnelled()
        fetch = f"docker exec {WEB} sh -c 'wget -qO- {addresses[source]}/large | sha256sum'"
        assert ssh(lab, target, fetch, seconds=240).split()[0] == DIGEST
        wait_for("the capture has the file's size in the tunnel", lambda: tunnelled() - before > SIZE)

    for pair in pairs:
        transfer(*pair)
