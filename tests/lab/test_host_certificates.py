"""Nothing that a host stores opens the engine of another: in a new cluster, and in an old one after one edit."""

import base64
import json
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import permutations
from pathlib import Path

import httpx
import pytest

from metalswarm.pki.authority import trusted
from tests.lab.advice import Person
from tests.lab.stack import IMAGE, PORT, SEED, LabStack, busybox_image, warnings
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/pki",
    "metalswarm/docker",
    "metalswarm/swarm/image_supply/images.py",
    "providers/docker_engine.py",
)

OLD = ("n1", "n2")
FOLDERS = ("/etc/docker/metalswarm", "/etc/consul.d/tls")
STATUS = ("status", "--stack", "dev")


@pytest.fixture(scope="module")
def stack(small_stack: LabStack) -> LabStack:
    small_stack.fleet["pools"] = {
        "core": {"cluster": "blue", "hosts": list(OLD), "generation": 1},
        "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off"},
    }
    small_stack.up().expect()
    return small_stack


@pytest.fixture(scope="module")
def user(stack: LabStack, tmp_path_factory: pytest.TempPathFactory) -> ssl.SSLContext:
    """What `metalswarm context` has given a user."""
    folder = tmp_path_factory.mktemp("user")
    assert stack.metalswarm("context", "blue", "--certs", str(folder), "--stack", "dev").returncode == 0
    made = ssl.create_default_context(cafile=folder / "ca.pem")
    made.load_cert_chain(folder / "cert.pem", folder / "key.pem")
    return made


def admits(stack: LabStack, user: ssl.SSLContext) -> bool:
    with httpx.Client(verify=user, trust_env=False) as http:
        return http.get(f"https://{stack.address('n1')}:2475/nodes").is_success


def opened(stack: LabStack, *hosts: str) -> set[tuple[str, str, str]]:
    """Let each host try its certificates at the others. Return host, folder and engine of those that get in."""
    found = set()
    for host, engine in permutations(hosts, 2):
        for folder in FOLDERS:
            # Consul's ca.pem verifies the engine, so that only the engine can refuse. The CA is also sent as a chain.
            ask = f"curl -sS -m 20 --cacert {FOLDERS[1]}/ca.pem --key {folder}/key.pem --cert"
            ports = (2376, 2475) if engine == "n1" else (2376,)
            tries = [
                f"{ask} {certificate} https://{stack.address(engine)}:{port}/_ping 2>&1; echo"
                for certificate in (f"{folder}/cert.pem", "/run/chain.pem")
                for port in ports
            ]
            said = stack.ssh(host, f"cat {folder}/cert.pem {FOLDERS[1]}/ca.pem >/run/chain.pem; {'; '.join(tries)}")
            answers = [line for line in said.splitlines() if line]
            assert len(answers) == len(tries), said
            # curl's codes for a connection that the server ends during or right after the handshake.
            assert all(line.startswith(("OK", "curl: (35)", "curl: (55)", "curl: (56)")) for line in answers), said
            if "OK" in answers:
                found.add((host, folder, engine))
    return found


def engines(stack: LabStack, *hosts: str) -> list[str]:
    return [stack.ssh(host, "systemctl show -P InvocationID docker") for host in hosts]


def left_by_copies(stack: LabStack, host: str) -> str:
    return stack.ssh(host, "grep metalswarm-image ~/.ssh/authorized_keys; ls -A /run/metalswarm-image", check=False)


def test_a_new_cluster_admits_users_and_no_host(stack: LabStack, user: ssl.SSLContext) -> None:
    assert opened(stack, *OLD) == set()
    assert admits(stack, user)
    assert not warnings(stack.preview().expect(), "certificates")
    done = stack.metalswarm(*STATUS)
    assert (done.returncode, "certificates" in done.stdout) == (0, False), done.stdout


# Stands in for ssh on the target. Before and after the copy, it tries what else the key allows.
_CURIOUS_SSH = """\
#!/bin/bash
/usr/bin/ssh -o LogLevel=INFO -W localhost:22 "${@:1:$#-1}" &>/dev/null; mv log /run/forwarding
/usr/bin/ssh "${@:1:$#-1}" 'touch /run/opened' || exit
/usr/bin/ssh "$@" 2>/dev/null | wc -c >/run/again
"""


def test_the_key_of_an_image_copy_gives_that_image_once(stack: LabStack, tmp_path: Path) -> None:
    stack.load_image("n1", busybox_image(tmp_path))
    with (tmp_path / "saved.tar").open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    keys = stack.ssh("n1", "cat ~/.ssh/authorized_keys")
    stack.ssh("n2", f"cat >/usr/local/bin/ssh <<'END'\n{_CURIOUS_SSH}END\nchmod +x /usr/local/bin/ssh")
    pushed = stack.metalswarm("image", "push", str(tmp_path / "saved.tar"), "--stack", "dev")
    stack.ssh("n2", "rm /usr/local/bin/ssh")
    assert pushed.returncode == 0, pushed.stderr
    assert "n2: copying" in pushed.stderr
    assert "cannot copy" not in pushed.stderr
    stack.ssh("n2", f"docker image inspect {IMAGE}")
    assert "administratively prohibited" in stack.ssh("n2", "cat /run/forwarding")
    stack.ssh("n1", "test ! -e /run/opened")
    assert stack.ssh("n2", "cat /run/again") == "0"
    assert stack.ssh("n1", "cat ~/.ssh/authorized_keys") == keys
    assert [left_by_copies(stack, host) for host in OLD] == ["", ""]


def make_old(stack: LabStack, folder: Path) -> None:
    """Give hosts and state the form that releases up to 0.3 have left."""
    record = "/var/lib/metalswarm/docker/started.json"
    for host in OLD:
        started = json.loads(stack.ssh(host, f"cat {record}"))
        del started["refuses_hosts"]
        authorities = trusted(base64.b64decode(SEED), "blue", 1)
        stack.ssh(host, f"printf %s '{authorities}' >{FOLDERS[0]}/ca.pem; echo '{json.dumps(started)}' >{record}")
        stack.ssh(host, "systemctl restart docker")
    stack.project.run("stack", "export", "--stack", "dev", "--file", str(folder / "state.json")).expect()
    state = json.loads((folder / "state.json").read_text())
    for resource in state["deployment"]["resources"]:
        resource.get("outputs", {}).pop("refuses_hosts", None)
    (folder / "state.json").write_text(json.dumps(state))
    stack.project.run("stack", "import", "--stack", "dev", "--file", str(folder / "state.json")).expect()
    states = "docker node ls --format '{{.Status}}'"
    wait_for("both nodes are ready", lambda: stack.ssh("n1", states, check=False).split() == ["Ready"] * 2, seconds=180)


def test_an_old_cluster_is_a_fault_and_the_preview_names_the_restart(stack: LabStack, tmp_path: Path) -> None:
    make_old(stack, tmp_path)
    assert len(opened(stack, *OLD)) == 4
    assert "Docker Engine restarts (to refuse the certificates of hosts)" in stack.preview().expect().output
    done = stack.metalswarm(*STATUS)
    assert (done.returncode, "accepts hosts" in done.stdout) == (1, True), done.stdout


def serves(stack: LabStack, host: str) -> bool:
    try:
        return httpx.get(f"http://{stack.address(host)}:{PORT}", timeout=5, trust_env=False).is_success
    except httpx.TransportError:
        return False


@contextmanager
def polling(stack: LabStack) -> Iterator[list[bool]]:
    """Ask the replicas in turn, as a load balancer does. Yield whether each request was served."""
    served: list[bool] = []
    stop = threading.Event()

    def poll() -> None:
        while not stop.wait(0.2):
            served.append(any(serves(stack, host) for host in OLD))

    client = threading.Thread(target=poll)
    client.start()
    try:
        yield served
    finally:
        stop.set()
        client.join()


def test_the_update_closes_it_without_an_outage(stack: LabStack, user: ssl.SSLContext) -> None:
    stack.ssh(
        "n1",
        "docker service create --detach --no-resolve-image --name probe --mode global --stop-grace-period 1s "
        f"--publish mode=host,published={PORT},target={PORT} {IMAGE} "
        f"/bin/busybox httpd -f -p {PORT} -h /www",
    )
    wait_for("both replicas answer", lambda: all(serves(stack, host) for host in OLD), seconds=120)
    files = f"cat {FOLDERS[0]}/cert.pem {FOLDERS[1]}/cert.pem"
    stored = stack.ssh("n2", files)

    with polling(stack) as served:
        Person(stack).cure("metalswarm status", steps=1)
    assert len(served) > 10
    assert all(served)

    assert stack.ssh("n2", files) == stored, "the certificates that got in before are the ones that are refused now"
    assert opened(stack, *OLD) == set()
    assert admits(stack, user)
    done = stack.metalswarm(*STATUS)
    assert (done.returncode, "certificates" in done.stdout) == (0, False), done.stdout
    shown = stack.preview("--refresh").expect()
    assert (set(shown.changes), warnings(shown, "certificates")) == ({"same"}, [])


def test_a_host_that_joins_refuses_hosts_and_gets_images_without_ssh_between_hosts(stack: LabStack) -> None:
    before, rule = engines(stack, *OLD), f"INPUT -s {stack.address('n3')} -p tcp --dport 22 -j REJECT"
    for host in OLD:
        stack.ssh(host, f"iptables -I {rule}")
    stack.move("n3", "core")
    stack.up().expect()
    for host in OLD:
        stack.ssh(host, f"iptables -D {rule}")
    assert "through this machine" in stack.said[-1]
    stack.ssh("n3", f"docker image inspect {IMAGE}")
    assert [left_by_copies(stack, host) for host in (*OLD, "n3")] == ["", "", ""]
    assert opened(stack, *OLD, "n3") == set()
    assert engines(stack, *OLD) == before
