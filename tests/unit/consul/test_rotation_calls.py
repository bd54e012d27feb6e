"""Calls while a cluster is moved to new secrets: the wanted ones first, older ones only where they are still in use."""

import json

import httpx
import pytest

from metalswarm.consul.api import ConsulApi, ConsulRefused, ConsulSilent
from metalswarm.consul.keys import AgentKeys
from metalswarm.consul.rotate import _alive
from metalswarm.consul.secrets import ensure_management, is_stale
from metalswarm.pki.authority import generations_in, trusted
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.secrets.seeds import rotation_number
from metalswarm.settings.sections.swarm import Identity

SEED = bytes(range(32))


def agent(*known: str) -> tuple[httpx.Client, list[str]]:
    """An agent that knows some tokens, and the tokens it was asked with."""
    asked: list[str] = []

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.headers["X-Consul-Token"])
        if asked[-1] in known:
            return httpx.Response(200, json={"as": asked[-1]})
        return httpx.Response(403, text="rpc error making call: ACL not found")

    return httpx.Client(transport=httpx.MockTransport(answer), base_url="https://localhost"), asked


def test_an_older_token_is_tried_only_when_the_wanted_one_is_unknown() -> None:
    client, asked = agent("new", "old")
    assert ConsulApi("n1", client, ("new", "old")).get("kv/x") == {"as": "new"}
    assert asked == ["new"]
    client, asked = agent("old")
    api = ConsulApi("n1", client, ("new", "old"))
    assert api.get("kv/x") == {"as": "old"}
    assert asked == ["new", "old"]
    with pytest.raises(ConsulRefused):
        api.with_token("new").get("kv/x")


def test_a_permission_that_is_lacking_is_not_asked_for_with_another_token() -> None:
    asked: list[str] = []

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.headers["X-Consul-Token"])
        return httpx.Response(403, text="Permission denied")

    client = httpx.Client(transport=httpx.MockTransport(answer), base_url="https://localhost")
    with pytest.raises(ConsulRefused, match="refused"):
        ConsulApi("n1", client, ("new", "old")).get("kv/x")
    assert asked == ["new"]


def test_an_older_authority_is_trusted_once_its_host_says_so_and_only_for_a_refused_certificate() -> None:
    def refuse(request: httpx.Request) -> httpx.Response:
        raise httpx.ConnectError(said[0])

    said = ["[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed"]
    client = httpx.Client(transport=httpx.MockTransport(refuse), base_url="https://localhost")
    trusting, _ = agent("new")
    assert ConsulApi("n1", client, ("new",), lambda: trusting).get("kv/x") == {"as": "new"}
    said[0] = "connection refused"
    with pytest.raises(ConsulSilent):
        ConsulApi("n1", client, ("new",), lambda: trusting).get("kv/x")


def test_keys_are_the_wanted_ones_first_and_a_rotated_host_has_no_older_authority() -> None:
    keys = AgentKeys(SEED, "blue", Identity(ca=3, acl=3), Identity(ca=2, acl=2))
    assert keys.tokens == tuple(keys.token(number) for number in (3, 2, 1))
    assert generations_in(SEED, "blue", keys.still_trusted(trusted(SEED, "blue", 3)), range(1, 5)) == {3}
    assert generations_in(SEED, "blue", keys.still_trusted(trusted(SEED, "blue", 2)), range(1, 5)) == {2, 3}
    assert SEED.hex() not in repr(keys)
    assert keys.tokens[0] not in repr(keys)


def test_a_keyring_file_is_stale_unless_it_has_the_one_key() -> None:
    assert not is_stale(None, "new")
    assert not is_stale(b'["new"]', "new")
    assert is_stale(b'["old"]', "new")
    assert is_stale(b'["new", "old"]', "new")
    assert is_stale(b"broken", "new")


def test_a_member_that_gossip_lists_as_leaving_gets_the_new_authority_too() -> None:
    states = {"alive": 1, "leaving": 2, "left": 3, "failed": 4}
    members = [{"Name": name, "Status": number} for name, number in states.items()]
    transport = httpx.MockTransport(lambda request: httpx.Response(200, json=members))
    api = ConsulApi("n1", httpx.Client(transport=transport, base_url="https://localhost"), ("new",))
    assert _alive(api) == {"alive", "leaving"}


@pytest.mark.parametrize(("seed_number", "shown"), [(1, "3"), (2, "3 of seed 2")])
def test_a_management_token_is_described_with_the_numbers_of_the_stack_file(seed_number: int, shown: str) -> None:
    made: list[str] = []

    def answer(request: httpx.Request) -> httpx.Response:
        if request.method == "GET":
            return httpx.Response(403, text="ACL not found")
        made.append(json.loads(request.content)["Description"])
        return httpx.Response(200, json={})

    api = ConsulApi("n1", httpx.Client(transport=httpx.MockTransport(answer), base_url="https://localhost"), ("old",))
    number = rotation_number(3, seed_number)
    assert ensure_management(api, "blue", ClusterSecrets.derive((SEED, SEED), "blue", Identity(acl=number)), number)
    assert made == [f"management of blue, rotation {shown}"]
