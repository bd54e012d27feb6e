"""An application from its Dockerfile, and the commands for its containers. The tests continue one another.

At first, n2 is outside the cluster, and its engine stands for that of the workstation. It has containerd's image store,
and the others the classic one.
"""

import json
import random
import shlex
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pexpect
import pytest

from lab.api import Lab
from lab.mirror import ensure_packages
from lab.spec import System
from metalswarm.wait import Run
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack, busybox_image
from tests.lab.test_private_registry import PASSWORD, registry  # noqa: F401  (a fixture)
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/compose/builds",
    "metalswarm/deployment/builds",
    "metalswarm/docker/layers.py",
    "metalswarm/commands/containers",
)

TOKEN, CODE_BYTES = "tests-only-build-token", 2_000_000
DOCKERFILE = """
FROM scratch AS app
ADD probe.tar /
RUN ["/bin/busybox", "--install", "/bin"]
COPY libraries /libraries
COPY code /www
ARG EDITION
RUN --mount=type=secret,id=token sh /www/compile && echo "$EDITION $(wc -c </run/secrets/token)" >/www/edition
CMD ["sh", "-c", "echo serving $(cat /www/version); exec httpd -f -p 8000 -h /www"]

FROM app
RUN false
"""
COMPOSE = """
x-app: &app
  build: {context: ., target: app, args: {EDITION: plain}, secrets: [token], network: none}
  stop_grace_period: 1s
services:
  web:
    <<: *app
    ports: [{target: 8000, published: 8000, mode: host}]
    secrets: [word]
    deploy: {mode: global, endpoint_mode: dnsrr, update_config: {parallelism: 0}}
  db:
    <<: *app
    volumes: ["data:/data"]
    deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.hostname == n3]}}
  idle:
    build: {context: ., target: app, args: {EDITION: idle}, secrets: [token], network: none}
    deploy: {replicas: 0, endpoint_mode: dnsrr}
volumes: {data: }
secrets: {token: {external: true}, word: {external: true}}
"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with small_lab(hosts=3) as lab:
        yield lab


@pytest.fixture(scope="module")
def stack(lab: Lab, pulumi_bin: Path, compose_bin: Path, registry: str) -> Iterator[LabStack]:  # noqa: F811
    stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
    cluster = stack.fleet["clusters"]["blue"]
    cluster |= {"managers": ["n1"], "manager": {"driver": "none"}, "backup": {"automatic": False, "volumes": "none"}}
    pool, store = {"generation": 1, "on_destroy": "off"}, {"features": {"containerd-snapshotter": True}}
    stack.fleet["pools"] = {
        "core": {**pool, "cluster": "blue", "hosts": ["n1", "n3"]},
        "late": {**pool, "purpose": "docker", "hosts": ["n2"], "tuning": "store"},
    }
    stack.fleet["docker"]["daemon"] = {"insecure-registries": [registry]}
    stack.fleet["tuning"] = {"store": {"daemon": store}}
    stack.fleet["registries"] = {registry: "shop"}
    secrets = {"REGISTRY_SHOP": f"ops:{PASSWORD}", "SECRET_TOKEN": TOKEN, "SECRET_WORD": "sesame"}
    stack.project.environment |= {f"METALSWARM_{name}": value for name, value in secrets.items()}
    stack.up().expect()

    shop = {"files": "shop/compose.yaml", "compose": True, "build": True, "secrets": {"token": "token", "word": "word"}}
    cluster["stacks"] = {"shop": shop}
    with tempfile.TemporaryDirectory() as directory, local_docker(stack, Path(directory)):
        write(stack, "probe.tar", busybox_image(Path(directory)).read_bytes())
        write(stack, "libraries", random.Random(0).randbytes(5 * CODE_BYTES))
        texts = {"Dockerfile": DOCKERFILE, "compose.yaml": COMPOSE, ".dockerignore": "**/*.log", "code/debug.log": ""}
        for name, text in texts.items():
            write(stack, name, text.encode())
        yield stack


@contextmanager
def local_docker(stack: LabStack, directory: Path) -> Iterator[None]:
    """Give the workstation Debian's buildx, and the engine of n2."""
    packages = ensure_packages(stack.lab.spec.cache, System.DEBIAN_13, Run(), more=("docker-buildx",))
    subprocess.run(["dpkg-deb", "--extract", next(packages.glob("docker-buildx_*.deb")), directory], check=True)
    socket = directory / "docker.sock"
    stack.project.environment |= {"DOCKER_CONFIG": f"{directory}/usr/libexec/docker", "DOCKER_HOST": f"unix://{socket}"}
    with subprocess.Popen([*stack._ssh_command("n2"), "-N", "-L", f"{socket}:/var/run/docker.sock"]) as forwarding:
        try:
            wait_for("the engine's socket", socket.exists, seconds=60)
            yield
        finally:
            forwarding.terminate()


def write(stack: LabStack, name: str, content: bytes) -> None:
    path = stack.project.folder / "shop" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def write_version(stack: LabStack, version: int, compile_: str = "true") -> None:
    write(stack, "code/version", str(version).encode())
    write(stack, "code/program", random.Random(version).randbytes(CODE_BYTES))
    write(stack, "code/compile", compile_.encode())


def served(stack: LabStack, *hosts: str, page: str = "version") -> set[str]:
    return {stack.ssh(host, f"curl -sf {stack.address(host)}:8000/{page}", check=False) for host in hosts}


def image_of(stack: LabStack, service: str) -> str:
    return str(stack.docker(f"/services/shop_{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"])


def received(stack: LabStack, host: str) -> int:
    link = stack.ssh(host, f"ip -o address show to {stack.address(host)}").split()[1]
    return int(stack.ssh(host, f"cat /sys/class/net/{link}/statistics/rx_bytes"))


def command(line: str) -> list[str]:
    name, *arguments = shlex.split(line)
    return [sys.executable, "-m", "metalswarm.cli.main", name, "--stack=dev", *arguments]


def output(stack: LabStack, line: str, *, stdin: bytes = b"", code: int = 0) -> bytes:
    folder, variables = stack.project.folder, stack.project.variables
    done = subprocess.run(
        command(line), cwd=folder, env=variables, input=stdin, capture_output=True, timeout=180, check=False
    )
    assert done.returncode == code, done
    return done.stdout


def in_terminal(stack: LabStack, line: str) -> pexpect.spawn:
    program, *arguments = command(line)
    return pexpect.spawn(program, arguments, cwd=stack.project.folder, env=stack.project.variables, timeout=120)


def exit_code(terminal: pexpect.spawn) -> int:
    terminal.expect(pexpect.EOF)
    return int(terminal.wait())


def test_an_update_builds_and_delivers(stack: LabStack) -> None:
    write_version(stack, 1)
    stack.up().expect()
    assert served(stack, "n1", "n3") == {"1"}
    assert served(stack, "n1", page="edition") == {f"plain {len(TOKEN)}"}
    assert "debug.log" not in stack.ssh("n1", "docker exec $(docker ps -q) ls /www")


def test_ps_and_logs_show_a_crash_on_a_worker(stack: LabStack) -> None:
    with in_terminal(stack, "logs -f db idle") as following:
        following.expect(r"shop_db.1@n3 +\| serving 1")
        stack.ssh("n3", "docker kill $(docker ps -qf name=shop_db)")
        following.expect("serving 1")
        following.sendintr()
        assert exit_code(following) == 130
    wait_for("the end of the followers", lambda: "service logs" not in stack.ssh("n1", "ps ax"), seconds=30)
    db, *web = map(json.loads, output(stack, "ps --format json").splitlines())
    assert (db["Host"], db["Image"], db["Restarts"]) == ("n3", image_of(stack, "db"), 1)
    assert [(row["Host"], row["CPU"][-1], row["Memory"][-1]) for row in web] == [("n1", "%", "B"), ("n3", "%", "B")]
    assert output(stack, "logs --since 1h db") == b"shop_db.1@n3 | serving 1\n" * 2


def test_exec_has_streams_a_terminal_and_an_exit_code(stack: LabStack) -> None:
    line = """exec -e 'A=b $c' -w /data db sh -c 'tee rows; echo "$A[$0]"; exit 7' ''"""
    assert output(stack, line, stdin=b"\xff\0\n", code=7) == b"\xff\0\nb $c[]\n"
    output(stack, "exec idle true", code=1)
    with in_terminal(stack, "exec -it --index 2 web sh") as shell:
        shell.expect("/ #")
        shell.sendline("hostname; exit 3")
        shell.expect(stack.ssh("n3", "docker ps -qf name=shop_web"))
        assert exit_code(shell) == 3


def test_run_has_networks_and_secrets_and_writes_only_when_asked(stack: LabStack) -> None:
    before = stack.docker("/services")
    # The static busybox looks up names only with nslookup.
    script = b"""cat /run/secrets/word
        wget -qO- $(nslookup -type=a db. | awk '/^Address/ {a=$2} END {print a}'):8000/version
        nslookup -type=a web. | grep -c ^Name
        exit 5"""
    assert output(stack, "run --rm web sh", stdin=script, code=5) == b"sesame" + b"1" + b"2\n"
    assert output(stack, "run db sh -c 'cat /data/rows; rm /data/rows'", code=1) == b"\xff\0\n"
    writer = """run -T --write-volumes db sh -c 'trap "rm /data/rows" TERM; echo waiting $((6*7)); sleep 1d & wait'"""
    with in_terminal(stack, writer) as running:
        running.expect("waiting 42")
        running.kill(signal.SIGINT)
        assert exit_code(running) == 130
    assert stack.docker("/services") == before
    wait_for("the container's removal", lambda: "-run-" not in stack.ssh("n3", "docker ps --all"), seconds=60)
    assert stack.ssh("n3", "docker exec $(docker ps -qf name=shop_db) ls /data") == ""


def test_a_failed_build_changes_nothing(stack: LabStack) -> None:
    before = stack.docker("/services")
    write_version(stack, 2, "echo rejected: $(cat /run/secrets/token); exit 1")
    failed = stack.up().expect(ok=False)
    assert "nothing was deployed to stack shop: the build of shop-" in failed.output
    assert "rejected: ${token}" in failed.output
    assert stack.docker("/services") == before
    write_version(stack, 1)
    assert stack.links(stack.preview().expect()) == [("update", "FleetPlan", "dev")]  # no release is left unfinished


def test_hosts_get_only_the_changed_layers(stack: LabStack) -> None:
    before = {host: received(stack, host) for host in ("n1", "n3")}
    write_version(stack, 2)
    stack.up().expect()
    assert served(stack, "n1", "n3") == {"2"}
    for host, earlier in before.items():
        assert CODE_BYTES < received(stack, host) - earlier < 2 * CODE_BYTES


def test_a_revert_needs_no_builder_and_a_new_host_gets_the_image(stack: LabStack) -> None:
    stack.ssh("n2", "docker system prune --all --force")
    stack.project.environment["DOCKER_HOST"] += ".gone"
    stack.fleet["clusters"]["blue"]["stacks"]["shop"]["builder"] = "local"
    write_version(stack, 1)
    stack.up().expect()
    del stack.fleet["pools"]["late"]["purpose"]
    stack.fleet["pools"]["late"]["cluster"] = "blue"
    stack.up().expect()
    wait_for("version 1 on all hosts", lambda: served(stack, "n1", "n2", "n3") == {"1"}, seconds=120)


def test_status_reports_a_missing_image_and_a_refresh_delivers_it(stack: LabStack) -> None:
    image = image_of(stack, "idle")
    stack.ssh("n2", f"docker image rm {image}")
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 1
    assert "cannot start on n2" in status.stdout + status.stderr
    before = received(stack, "n2")
    stack.up("--refresh").expect()
    assert received(stack, "n2") - before < CODE_BYTES
    assert stack.ssh("n2", f"docker run --rm --network none {image} cat /www/edition").startswith("idle")


def test_without_a_local_engine_a_host_builds_and_pushes(stack: LabStack, registry: str) -> None:  # noqa: F811
    del stack.fleet["clusters"]["blue"]["stacks"]["shop"]["builder"]
    stack.fleet["docker"]["keep_images"] = 1
    write(stack, "compose.yaml", COMPOSE.replace("  web:\n", f"  web:\n    image: {registry}/web\n").encode())
    write_version(stack, 3)
    previous = image_of(stack, "idle")
    stack.up().expect()
    assert served(stack, "n1", "n2", "n3") == {"3"}
    assert image_of(stack, "web").startswith(f"{registry}/web:")
    kept = stack.ssh("n1", "docker image ls --format '{{.Repository}}:{{.Tag}}' shop-idle").split()
    assert kept == [image_of(stack, "idle"), previous]
    said = stack.project.state_text() + "".join(stack.said)
    assert TOKEN not in said
    assert PASSWORD not in said
    assert "gets the whole image" not in said
