"""What a rotation of the swarm's own root still waits for."""

from typing import Any

from metalswarm.model.node import Node
from metalswarm.swarm.supervision.maintain import authority_left
from metalswarm.wait import Pending


def swarm(*, rotating: bool, root: str = "old") -> dict[str, Any]:
    return {"RootRotationInProgress": rotating, "TLSInfo": {"TrustRoot": root, "CertIssuerPublicKey": "new"}}


def node(name: str, *, root: str, issuer: str, state: str = "ready") -> Node:
    told = {"Hostname": name, "TLSInfo": {"TrustRoot": root, "CertIssuerPublicKey": issuer}}
    return Node.of({"ID": f"id-{name}", "Description": told, "Status": {"State": state}})


def test_while_it_goes_on_those_with_a_certificate_of_the_old_root_are_waited_for() -> None:
    nodes = [node("n1", root="old", issuer="new"), node("n2", root="old", issuer="old")]
    assert authority_left(swarm(rotating=True), nodes) == Pending("not yet: n2")
    assert authority_left(swarm(rotating=True), nodes[:1]) == Pending("the managers are switching to the new CA")


def test_nodes_that_are_down_are_named_and_not_waited_for() -> None:
    nodes = [node("n1", root="old", issuer="new"), node("n2", root="old", issuer="old", state="down")]
    assert (
        authority_left(swarm(rotating=True), nodes) == "the swarm's old CA stays trusted until n2 is ready or removed"
    )


def test_it_is_done_when_every_node_trusts_the_new_root() -> None:
    done = [node("n1", root="new", issuer="new"), node("n2", root="new", issuer="new")]
    assert authority_left(swarm(rotating=False, root="new"), done) == ""
    late = [done[0], node("n2", root="old", issuer="new")]
    assert authority_left(swarm(rotating=False, root="new"), late) == Pending("not yet: n2")
