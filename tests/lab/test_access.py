"""What people need of a running cluster: Consul's command line and web page, the container manager, and images."""

import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from lab.install import docker_cli
from metalswarm.consul.secrets import USER_POLICY
from tests.lab.labs import small_lab
from tests.lab.stack import IMAGE, MANAGER_KEY, LabStack, busybox_image
from tests.waiting import wait_for
from tools.__main__ import consul

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/cli/consul.py",
    "metalswarm/cli/image.py",
    "metalswarm/swarm/image_supply/images.py",
    "metalswarm/docker",
)


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(modern=["n2"]) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        cluster = stack.fleet["clusters"]["blue"]
        cluster["managers"] = cluster["manager"]["nodes"] = ["n1"]
        stack.fleet["pools"] = {
            "core": {"cluster": "blue", "hosts": ["n1", "n2"], "generation": 1},
            "spare": {"purpose": "free", "hosts": ["n3"], "generation": 1, "power": "off"},
        }
        stack.up().expect()
        yield stack


def variables(stack: LabStack, *arguments: str) -> dict[str, str]:
    """Run `metalswarm consul` as a shell does, and return the variables that it sets."""
    done = stack.metalswarm("consul", "blue", "--stack", "dev", *arguments)
    assert done.returncode == 0, done.stderr
    shell = subprocess.run(["env", "-i", "sh", "-c", f"{done.stdout}\nenv"], capture_output=True, text=True, check=True)
    lines = [line.partition("=") for line in shell.stdout.splitlines()]
    found = {name: value for name, _, value in lines if name.startswith("CONSUL_")}
    assert Path(found["CONSUL_HTTP_TOKEN_FILE"]).read_text() not in done.stdout + done.stderr
    return found


def ask_consul(environment: dict[str, str], *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([consul(), *words], env=environment, capture_output=True, text=True, check=False)


def test_consul_answers_its_own_command_line(stack: LabStack) -> None:
    user = variables(stack)
    assert user["CONSUL_HTTP_ADDR"] == f"https://{stack.address('n1')}:8501"
    members = ask_consul(user, "members").stdout
    assert "n1" in members
    assert "n2" in members
    assert "leader" in ask_consul(user, "operator", "raft", "list-peers").stdout
    assert "Success" in ask_consul(user, "kv", "put", "shop/color", "red").stdout
    assert ask_consul(user, "kv", "get", "shop/color").stdout == "red\n"
    assert "Permission denied" in ask_consul(user, "kv", "delete", "metalswarm/blue/swarm").stderr
    assert "Permission denied" in ask_consul(user, "acl", "token", "list").stderr


def test_the_token_ends_by_itself_and_has_the_named_policy(stack: LabStack) -> None:
    admin = variables(stack, "--policy", "global-management")
    assert ask_consul(admin, "acl", "token", "list").returncode == 0
    token = Path(admin["CONSUL_HTTP_TOKEN_FILE"])
    assert token.stat().st_mode & 0o777 == 0o600
    own = stack.consul("/v1/acl/token/self", token=token.read_text())
    assert own["ExpirationTime"]
    refused = stack.metalswarm("consul", "blue", "--stack", "dev", "--policy", "nothing")
    assert refused.returncode == 2
    listed = refused.stderr.partition("--policy = nothing: no such policy in Consul; allowed: ")[2].splitlines()[0]
    policies = {policy["Name"] for policy in stack.consul("/v1/acl/policies")}
    assert set(listed.split(", ")) == policies
    assert {USER_POLICY, "global-management"} < policies


def test_the_web_pages_of_consul_and_the_container_manager_answer(stack: LabStack) -> None:
    user = variables(stack)
    trusted = ssl.create_default_context(cafile=user["CONSUL_CACERT"])
    assert "<title>Consul" in httpx.get(f"{user['CONSUL_HTTP_ADDR']}/ui/", verify=trusted).text
    done = stack.metalswarm("context", "blue", "--stack", "dev")
    page = done.stderr.partition("StackEngine: ")[2].partition(";")[0]
    assert "StackEngine" in httpx.get(page).raise_for_status().text
    assert stack.stackengine("/api/nodes", key=MANAGER_KEY)


@pytest.fixture(scope="module")
def archive(stack: LabStack, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An archive of `docker save`, of an image that no host has."""
    folder = tmp_path_factory.mktemp("image")
    stack.load_image("n1", busybox_image(folder))
    file = folder / "probe.tar"
    with file.open("wb") as out:
        subprocess.run([*stack._ssh_command("n1"), f"docker save {IMAGE}"], stdout=out, check=True)
    stack.ssh("n1", f"docker image rm {IMAGE}")
    return file


def image_layers(stack: LabStack, *hosts: str) -> set[str]:
    """Identify the image on each host. Its ID depends on the image store."""
    return {stack.ssh(host, f"docker image inspect --format '{{{{.RootFS.Layers}}}}' {IMAGE}") for host in hosts}


def test_an_image_reaches_all_hosts_and_those_that_join_later(stack: LabStack, archive: Path) -> None:
    pushed = stack.metalswarm("image", "push", str(archive), "--stack", "dev")
    assert pushed.returncode == 0, pushed.stderr
    assert "n2: copying" in pushed.stderr
    (image,) = image_layers(stack, "n1", "n2")
    again = stack.metalswarm("image", "push", str(archive), "--stack", "dev")
    assert again.returncode == 0, again.stderr
    assert again.stderr.count("already") == 2

    stack.move("n3", "core")
    stack.up().expect()
    assert image_layers(stack, "n3") == {image}
    stack.ssh(
        "n1",
        f"docker service create --detach --no-resolve-image --mode global --name probe {IMAGE} "
        "/bin/busybox httpd -f -p 8088 -h /www",
    )
    try:
        listed = "docker service ps probe --filter desired-state=running --format '{{.Node}} {{.CurrentState}}'"
        wait_for(
            "the service runs on every node",
            lambda: (
                {line.split()[0] for line in stack.ssh("n1", listed).splitlines() if " Running" in line}
                == {"n1", "n2", "n3"}
            ),
            seconds=120,
        )
    finally:
        stack.ssh("n1", "docker service rm probe")


def test_an_image_of_the_local_docker_is_sent_and_removed(stack: LabStack, archive: Path, tmp_path: Path) -> None:
    """The engine of n1 stands for the one on the user's machine."""
    assert stack.metalswarm("image", "push", str(archive), "--stack", "dev").returncode == 0
    stack.ssh("n1", f"docker tag {IMAGE} shop:2 && printf 'FROM shop:2\\nENV version=2\\n' | docker build -qt shop:2 -")
    certificates = tmp_path / "certificates"
    stack.metalswarm("context", "blue", "--certs", str(certificates), "--stack", "dev")
    program = docker_cli(stack.lab.spec.directory / "mirror" / "www" / stack.lab.spec.system, tmp_path)
    local = {
        "PATH": f"{program.parent}:{stack.project.variables['PATH']}",
        "DOCKER_HOST": f"tcp://{stack.address('n1')}:2475",
        "DOCKER_TLS_VERIFY": "1",
        "DOCKER_CERT_PATH": str(certificates),
    }
    stack.project.environment.update(local)
    try:
        wrong = stack.metalswarm("image", "push", "shop:3", "--stack", "dev")
        assert wrong.returncode == 2
        assert "IMAGE = shop:3: no such file, and no such local image" in wrong.stderr
        one = stack.metalswarm("image", "push", "shop:2", "--host", "n2", "--stack", "dev")
        assert one.returncode == 0, one.stderr
        assert "n2: sending shop:2" in one.stderr
        assert stack.metalswarm("image", "push", "shop:2", "--stack", "dev").returncode == 0
    finally:
        for name in local:
            del stack.project.environment[name]
    stack.ssh("n2", "docker image inspect shop:2")
    unknown = stack.metalswarm("image", "remove", "shop:1", "--stack", "dev")
    assert f"IMAGE = shop:1: no such image that was pushed; allowed: {IMAGE}, shop:2" in unknown.stderr
    removed = stack.metalswarm("image", "remove", "shop:2", "--stack", "dev")
    assert removed.returncode == 0, removed.stderr
    for host in ("n1", "n2"):
        assert "shop" not in stack.ssh(host, "docker image ls")
