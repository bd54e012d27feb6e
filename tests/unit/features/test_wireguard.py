"""Keys and configuration of WireGuard on one host."""

import hashlib
from base64 import b64decode
from dataclasses import replace

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from metalswarm.features.private_network.files import Installed, program_of, render_rules
from metalswarm.features.private_network.spec import Peer, TunnelSpec, digest
from metalswarm.features.private_network.wireguard import (
    compare,
    private_key,
    public_key,
    render_interface,
    render_peers,
)
from metalswarm.masking import masked, masked_output

SEED, OTHER_SEED = b"1" * 32, b"2" * 32
A, B = Peer("a", "198.18.0.1", "203.0.113.1"), Peer("b", "198.18.0.2", "203.0.113.2")
C = Peer("c", "198.18.0.3", "2001:db8::9")
SPEC = TunnelSpec("blue", A, "198.18.0.0/16", 51820, 1420, 4789, 1, digest([A, B, C]))


def values(text, name):
    return [line.partition(" = ")[2] for line in text.splitlines() if line.startswith(f"{name} = ")]


def test_the_private_key_is_hidden_if_a_program_prints_it():
    (key,) = values(render_interface(SEED, SPEC), "PrivateKey")
    for mask in (masked, masked_output):
        assert mask(f"Line unrecognized: `PrivateKey={key}'") == "Line unrecognized: `PrivateKey=${wireguard-key}'"


def test_a_key_never_depends_on_the_release():
    assert public_key(SEED, "blue", A) == "yRSLcHNECnQREqGwPqoecDc09Me2R+XS/lCFLAgM3m0="


def test_a_key_is_clamped_already_so_that_wg_shows_the_text_that_is_hidden():
    keys = [b64decode(private_key(SEED, f"cluster-{number}", A)) for number in range(20)]
    assert {(key[0] & 0b111, key[31] >> 6) for key in keys} == {(0, 1)}


@pytest.mark.parametrize(
    "other",
    [
        (OTHER_SEED, "blue", A),
        (SEED, "green", A),
        (SEED, "blue", replace(A, host="z")),
        (SEED, "blue", replace(A, outer="203.0.113.9")),
    ],
    ids=["seed", "cluster", "name", "address"],
)
def test_no_key_is_shared_with_another_seed_cluster_or_server(other):
    assert private_key(*other) != private_key(SEED, "blue", A)


def test_peers_get_only_the_public_key_of_a_host_and_admit_it_only_at_its_address():
    text = render_peers(SEED, "blue", 51820, [A])
    own = X25519PrivateKey.from_private_bytes(b64decode(private_key(SEED, "blue", A)))
    assert [*map(b64decode, values(text, "PublicKey"))] == [own.public_key().public_bytes_raw()]
    assert values(text, "AllowedIPs") == ["198.18.0.1/32"]
    assert masked_output(text) == text


def installed(own_seed=SEED, **seeds):
    """Return the answer of a host that has each named peer with its key of that seed."""
    endpoints = {
        B: "203.0.113.2:51820",
        C: "[2001:db8::9]:51820",
        Peer("d", "198.18.0.4", "192.0.2.4"): "192.0.2.4:51820",
    }
    lines = (
        f"{peer.host} {public_key(seeds[peer.host], 'blue', peer)} {peer.address}/32 {endpoint}"
        for peer, endpoint in endpoints.items()
        if peer.host in seeds
    )
    return Installed(True, hashlib.sha256(render_interface(own_seed, SPEC).encode()).hexdigest(), tuple(lines))


@pytest.mark.parametrize(
    ("seeds", "words"),
    [
        ({"b": SEED, "c": SEED}, []),
        ({"own_seed": OTHER_SEED, "b": SEED, "c": SEED}, ["its key"]),
        ({"b": SEED, "c": OTHER_SEED}, ["it has other keys"]),
        ({"b": SEED}, ["its peers differ"]),
        ({"b": SEED, "c": SEED, "d": SEED}, ["its peers differ"]),
    ],
)
def test_an_old_key_or_a_former_peer_on_a_host_is_a_difference(seeds, words):
    found = [*compare(SEED, SPEC, installed(**seeds))]
    assert all(map(str.startswith, found, words, strict=True))


def test_rules_for_another_range_or_overlay_port_are_a_difference():
    specs = (SPEC, replace(SPEC, range="10.82.0.0/24"), replace(SPEC, overlay=4790))
    assert len({program_of(spec).digest for spec in specs}) == len(specs)


def test_the_rules_drop_the_range_outside_the_tunnel():
    """Cover machines without root. `test_private_network_packets.py` has real packets."""
    verdicts = [rule.split()[-1] for rule in render_rules(SPEC).splitlines() if SPEC.range in rule]
    assert verdicts == ["drop"] * 3
