"""A service on a worker uses the cluster's Consul, also after changes. The tests continue one another."""

import base64
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.labs import small_lab
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/compose/consul.py", "metalswarm/consul/stack_tokens.py")

FILE = """
services:
  client:
    image: busybox:1.37
    command: sleep 1d
    stop_grace_period: 1s
    deploy:
      endpoint_mode: dnsrr
      placement: {constraints: [node.hostname == n2]}
"""
# busybox cannot verify a certificate. So the host's curl runs with the container's network, names, files and variables.
REQUEST = r"""
pid=$(docker inspect -f '{{.State.Pid}}' $(docker ps -qf name=shop_client)); root=/proc/$pid/root
export $(tr '\0' '\n' </proc/$pid/environ | grep -E '^CONSUL_(HTTP|CACERT|KEY)')
cp $root/etc/hosts /root/hosts
printf 'X-Consul-Token: %%s' "$(cat %(token)s)" |
  nsenter -t $pid -n unshare -m sh -c 'mount --bind /root/hosts /etc/hosts
  curl -sS --noproxy "*" -H @- --cacert '$root'$CONSUL_CACERT %(options)s $CONSUL_HTTP_ADDR/v1/%(path)s'
"""
DELETE_TOKEN = """
eval "$(metalswarm consul blue --policy global-management)"
printf 'X-Consul-Token: %%s' "$(cat "$CONSUL_HTTP_TOKEN_FILE")" |
  curl -fsS --noproxy '*' --cacert "$CONSUL_CACERT" -H @- -X DELETE "$CONSUL_HTTP_ADDR/v1/acl/token/%s"
"""
HOSTS = ["n1", "n2", "n3"]
OWN_KEY = "kv/${CONSUL_KEY_PREFIX}greeting"


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=3) as lab:
        stack = LabStack(lab.spec.directory / "stack", pulumi_bin, lab)
        (stack.project.folder / "shop.yml").write_text(FILE)
        shop = {"files": "shop.yml", "consul": True}
        stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "stacks": {"shop": shop}}
        stack.fleet["pools"] = {"all": {"cluster": "blue", "generation": 1, "on_destroy": "off", "hosts": HOSTS}}
        stack.up().expect()
        yield stack


def ask(stack: LabStack, path: str, options: str = "", token: str = "$root$CONSUL_HTTP_TOKEN_FILE") -> str:
    return stack.ssh("n2", REQUEST % {"path": path, "options": options, "token": token})


def tokens(stack: LabStack, host: str) -> list[dict]:
    return [token for token in stack.consul("/v1/acl/tokens", host=host) if "Docker stack" in token["Description"]]


def test_the_token_opens_only_the_keys_of_its_stack(stack: LabStack) -> None:
    assert ask(stack, OWN_KEY, "-X PUT -d hello") == "true"
    assert '"ID"' in ask(stack, "session/create", "-X PUT")
    for key in ("stacks/shop_eu/greeting", "metalswarm/greeting"):
        assert "Permission denied" in ask(stack, f"kv/{key}", "-X PUT -d hello")
    token = stack.ssh("n2", "docker exec $(docker ps -qf name=shop_client) sh -c 'cat $CONSUL_HTTP_TOKEN_FILE'")
    assert token not in stack.project.state_text() + "".join(stack.said)


def test_a_refresh_restores_a_deleted_token(stack: LabStack) -> None:
    (token,) = tokens(stack, "n1")
    stack.shell(DELETE_TOKEN % token["AccessorID"])
    assert "ACL not found" in ask(stack, f"{OWN_KEY}?raw")
    stack.up("--refresh").expect()
    assert ask(stack, f"{OWN_KEY}?raw") == "hello"


def test_a_new_seed_takes_two_updates_and_revokes_the_old_token(stack: LabStack) -> None:
    stack.ssh("n2", "docker exec $(docker ps -qf name=shop_client) sh -c 'cat $CONSUL_HTTP_TOKEN_FILE' >/root/old")
    stack.project.environment["METALSWARM_SEED_2"] = base64.b64encode(b"2" * 32).decode()
    stack.fleet["seed_number"] = 2
    assert "do not trust the CA 1 of seed 2 yet" in stack.preview().expect(ok=False).output

    stack.fleet["seed_number"] = 1
    stack.up().expect()
    stack.fleet["seed_number"] = 2
    stack.up().expect()
    assert ask(stack, f"{OWN_KEY}?raw") == "hello"
    assert "ACL not found" in ask(stack, f"{OWN_KEY}?raw", token="/root/old")


def test_the_service_follows_a_replaced_manager(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"]["managers"], stack.fleet["pools"]["all"]["hosts"] = ["n3"], ["n2", "n3"]
    stack.up().expect()
    assert ask(stack, f"{OWN_KEY}?raw") == "hello"


def test_without_the_key_the_token_ends(stack: LabStack) -> None:
    stack.ssh("n2", "docker exec $(docker ps -qf name=shop_client) sh -c 'cat $CONSUL_HTTP_TOKEN_FILE' >/root/old")
    del stack.fleet["clusters"]["blue"]["stacks"]["shop"]["consul"]
    stack.up().expect()
    request = "curl -sS --noproxy '*' --cacert /etc/consul.d/tls/ca.pem -H @- https://127.0.0.1:8501/v1/acl/token/self"
    assert "ACL not found" in stack.ssh("n2", f'printf "X-Consul-Token: %s" "$(cat /root/old)" | {request}')
