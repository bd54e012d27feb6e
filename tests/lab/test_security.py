"""The table on the security page, and the guide that revokes each of its credentials."""

import base64
import json
import re
import subprocess
from pathlib import Path

import pytest

from metalswarm.commands.cluster_backup.backup import unseal
from metalswarm.consul.spec import CONFIG, KEYRING
from metalswarm.errors import MetalError
from metalswarm.settings.secrets.seeds import rotation_number
from tests.engine.project import CHECKOUT
from tests.lab.credentials import Credential
from tests.lab.running_up import RunningUp
from tests.lab.stack import IMAGE, MANAGER_KEY, PORT, SEED, busybox_image, failure, warnings
from tests.lab.test_host_certificates import polling, serves
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/pki",
    "metalswarm/features/ssh_keys",
    "metalswarm/settings/secrets/seeds.py",
    "metalswarm/consul/rotate.py",
)

MEMBERS, HOSTS = ("n1", "n2"), ("n1", "n2", "n3")
FIRST = base64.b64decode(SEED)
NEXT_KEY = "tests-only-stackengine-key-8822"
DOCS = CHECKOUT / "docs"


def shell(stack, script, typed=""):
    folder = stack.project.folder
    # `~` is replaced, so that the caches in the home directory stay in use.
    command = ["bash", "-eo", "pipefail", "-c", script.replace("~/.ssh", str(folder))]
    variables = {**stack.project.variables, "DOCKER_CONFIG": str(folder / "docker")}
    done = subprocess.run(command, cwd=folder, env=variables, input=typed, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, script + done.stdout + done.stderr
    return done.stdout.strip()


@pytest.fixture(scope="module")
def stack(small_stack):
    """A cluster, and a Docker host outside it. The profile has the team's key, so the lab's key is a foreign one."""
    stack = small_stack
    stack.fleet["pools"] = {
        "core": {"cluster": "blue", "hosts": list(MEMBERS), "generation": 1},
        "alone": {"purpose": "docker", "hosts": ["n3"], "generation": 1},
    }
    stack.up().expect()
    public = shell(stack, "ssh-keygen -q -t ed25519 -N '' -f team; cat team.pub")
    for host in HOSTS:
        stack.ssh(host, f"echo '{public}' >>.ssh/authorized_keys")
        # sshd would drop all connections from here after a few refused logins.
        stack.ssh(
            host, "echo PerSourcePenalties no >/etc/ssh/sshd_config.d/tests.conf; systemctl try-reload-or-restart ssh"
        )
    # Stacks of tests begin with a key that needs no passphrase.
    shell(stack, "pulumi stack select dev; pulumi stack change-secrets-provider passphrase")
    shell(stack, "pulumi config set --secret metalswarm:ssh-default <team")
    return stack


def user_token(stack):
    return Credential(shell(stack, 'eval "$(metalswarm consul blue)"; cat "$CONSUL_HTTP_TOKEN_FILE"'))


def credentials_of(stack, key="team"):
    def pair(read, folder):
        return Credential(key=read(f"cat {folder}/key.pem"), certificate=read(f"cat {folder}/cert.pem"))

    def on_worker(command):
        return stack.ssh("n2", command)

    shell(stack, "metalswarm context blue --certs user")
    agent = json.loads(on_worker(f"cat {CONFIG}"))["acl"]["tokens"]["agent"]
    return {
        "none": Credential(),
        "SSH key": Credential(key=shell(stack, f"cat {key}")),
        "seed": Credential.of_seed(FIRST, stack.identity().acl),
        "certificate from `metalswarm context`": pair(lambda command: shell(stack, command), "user"),
        "token from `metalswarm consul`": user_token(stack),
        "a host's Docker certificate": pair(on_worker, "/etc/docker/metalswarm"),
        "a host's Consul certificate": pair(on_worker, "/etc/consul.d/tls"),
        "a host's Consul token": Credential(agent),
        "StackEngine's key": Credential(MANAGER_KEY),
        "BMC password": Credential(stack.lab.bmc_login.password),
    }


def check_table(stack, credentials):
    lines = re.findall(r"^\| (.*) \|$", (DOCS / "security/credentials.md").read_text(), re.MULTILINE)
    head, *rows = (line.split(" | ") for line in lines)
    assert head[1:] == ["SSH", "Docker API", "Consul API", "StackEngine", "BMC"]
    assert {name: one.everywhere(stack, "n1") for name, one in credentials.items()} == {row[0]: row[1:] for row in rows}


def test_each_credential_opens_what_the_table_says(stack):
    check_table(stack, credentials_of(stack))


def test_ports_listen_where_the_page_says(stack):
    for host, servers in (("n1", {8300, 8501}), ("n2", set())):
        sockets = [line.split()[4].rpartition(":") for line in stack.ssh(host, "ss -Hltun").splitlines()]
        everywhere = {int(port) for address, _, port in sockets if address in ("*", "0.0.0.0", "[::]")}
        own = {int(port) for address, _, port in sockets if address == stack.address(host)}
        assert everywhere - {4789} == {22, 2376, 7946, *((2377, 2475) if servers else ())}
        assert own - {8000, 8001, 8443} == {8301, *servers}


def test_a_rotation_of_tokens_ends_those_of_users_and_keeps_those_of_applications(stack):
    user = user_token(stack)
    body = json.dumps({"Description": "shop", "Policies": [{"Name": "metalswarm-user"}]})
    request = f"-k -X PUT -d '{body}' https://localhost:8501/v1/acl/token"
    made = stack._curl("n1", request, f'header = "X-Consul-Token: {Credential.of_seed(FIRST, 1).text}"')
    stack.fleet["clusters"]["blue"]["identity"] = {"acl": 2}
    stack.up().expect()
    assert user.consul(stack, "n1") == "no"
    assert Credential(json.loads(made)["SecretID"]).consul(stack, "n1") == "limited"


@pytest.mark.job("guide")
def test_the_guide_locks_out_every_old_credential_while_a_service_answers(stack, running, tmp_path: Path):
    image = busybox_image(tmp_path)
    for host in MEMBERS:
        stack.load_image(host, image)
    stack.ssh(
        "n1",
        "docker service create --detach --no-resolve-image --name probe --mode global --stop-grace-period 1s "
        f"--publish mode=host,published={PORT},target={PORT} {IMAGE} /bin/busybox httpd -f -p {PORT} -h /www",
    )
    wait_for("both replicas answer", lambda: all(serves(stack, host) for host in MEMBERS), seconds=120)
    old = [*credentials_of(stack).values(), Credential.of_seed(FIRST, 2)]
    old += [Credential.of_seed(FIRST, number, "fleet") for number in (1, 2)]
    old.append(Credential.of_seed((FIRST, FIRST), rotation_number(1, 2)))
    assert (old[-4].docker(stack, "n1"), old[-2].docker(stack, "n3")) == ("full", "full"), "the next CA is trusted"
    ids, shared = node_ids(stack), shared_secrets(stack)
    shell(stack, "metalswarm backup blue")
    (backup,) = stack.project.folder.rglob("blue-consul-*.backup")
    passphrase = stack.project.variables["PULUMI_CONFIG_PASSPHRASE"]

    with polling(stack) as served:
        follow_guide(stack, running)
    assert len(served) > 10
    assert all(served)

    for one in old:
        assert one.everywhere(stack, "n1") == ["no"] * 5
        assert [one.docker(stack, host) for host in HOSTS[1:]] == ["no"] * 2
    assert {(old[1].ssh(stack, host), old[9].bmc(stack, host)) for host in HOSTS} == {("no", "no")}
    read = "pulumi config get metalswarm:seed-2"
    assert "incorrect passphrase" in shell(stack, f"! PULUMI_CONFIG_PASSPHRASE='{passphrase}' {read} 2>&1")
    assert not shared & shared_secrets(stack)
    assert node_ids(stack) == ids

    second = shell(stack, read)
    assert second not in stack.project.state_text() + "".join(stack.said)
    seeds = (FIRST, base64.b64decode(second))
    new = credentials_of(stack, "metalswarm-2") | {
        "seed": Credential.of_seed(seeds, rotation_number(stack.identity().acl, 2)),
        "StackEngine's key": Credential(NEXT_KEY),
        "BMC password": Credential(shell(stack, "pulumi config get metalswarm:bmc-second").partition(":")[2]),
    }
    check_table(stack, new)

    (latest,) = set(stack.project.folder.rglob("blue-consul-*.backup")) - {backup}
    with pytest.raises(MetalError, match="another seed"):
        unseal(FIRST, latest.read_bytes())
    shell(stack, f"metalswarm restore blue {backup} --yes")
    assert {one.consul(stack, "n1") for one in old} == {"no"}, "an old backup opens, and revives no token"
    assert [new[name].consul(stack, "n1") for name in ("seed", "a host's Consul token")] == ["full", "limited"]
    wait_for("a green status", lambda: stack.metalswarm("status").returncode == 0, seconds=120)
    assert set(stack.preview("--refresh").expect().changes) == {"same"}
    del stack.fleet["seed_number"]
    assert "seed_number = 1: revoked keys would become valid again" in stack.preview().expect(ok=False).output


def node_ids(stack):
    configs = (json.loads(stack.ssh(host, f"cat {CONFIG}")) for host in MEMBERS)
    return [stack.ssh("n1", "docker node ls -q"), *(config["node_id"] for config in configs)]


def shared_secrets(stack):
    """Return the gossip keys, and the CA digest and secret of both join tokens."""
    tokens = stack.ssh("n1", "docker swarm join-token -q worker; docker swarm join-token -q manager").split()
    keys = (key for host in MEMBERS for key in json.loads(stack.ssh(host, f"cat {KEYRING}")))
    return {*keys, *(part for token in tokens for part in token.split("-")[2:])}


def follow_guide(stack, running):
    """Run the guide's commands as they stand, with two mistakes and a killed update."""
    guide = (DOCS / "security/someone-left.md").read_text().replace(" n4 n5 n6", "")
    guide = guide.replace("printf admin:", f"printf {stack.lab.bmc_login.user}:")
    passphrase, create_key, store_key, seed, afterwards, bmcs = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)

    shell(stack, passphrase, "another passphrase\n")
    stack.project.environment["PULUMI_CONFIG_PASSPHRASE"] = "another passphrase"

    assert "are neither in the profile nor in `ssh_keys`" in stack.metalswarm("doctor", "n3", "--stack", "dev").stdout
    shell(stack, create_key)
    stack.fleet["ssh_keys"] = {"old": shell(stack, "cat team.pub"), "new": shell(stack, "cat metalswarm-2.pub")}
    assert len(warnings(stack.up().expect(), "are not in `ssh_keys`, and stay valid")) == len(HOSTS)
    stack.fleet["pools"]["alone"]["ssh_keys"] = {"new": stack.fleet["ssh_keys"]["new"]}
    assert "the profile 'default' still has it" in failure(stack.up(), "n3", "HostReady")
    shell(stack, store_key)
    del stack.fleet["ssh_keys"]["old"]
    stack.up().expect()

    stack.fleet["seed_number"] = 2
    assert "metalswarm:seed-2: is missing" in stack.up().expect(ok=False).output
    stack.fleet["seed_number"] = 1
    stack.preview().expect()
    shell(stack, seed)
    stack.fleet["seed_number"] = 2
    running.append(RunningUp(stack))
    running[0].until("CA 1 of seed 2 of blue: ", seconds=300)
    running[0].kill()
    stack.project.run("cancel", "--yes").expect()
    # The state does not show which engines the killed update has restarted.
    stack.said.append(stack.project.up(timeout=600).expect().output)
    shell(stack, afterwards)

    shell(stack, bmcs)
    stack.inventory["defaults"]["bmc"]["credentials"] = "second"
    shell(stack, "pulumi config set --secret metalswarm:manager-next", NEXT_KEY)
    stack.fleet["clusters"]["blue"]["manager"]["key"] = "next"
    stack.up().expect()
