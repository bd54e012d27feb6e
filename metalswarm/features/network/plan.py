"""Decisions about the network of a running host. `host/network_plan.py` has those that the installer shares."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_interface
from typing import Any

from metalswarm.actions import Action, Step, Verb
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan
from metalswarm.host.hardware import Nic
from metalswarm.host.network_plan import configured_cards, is_same, kept_cards, network_document
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.settings.spec import Fleet

FILE = "/etc/netplan/50-cloud-init.yaml"


@dataclass(frozen=True)
class Seen:
    """A host's netplan document, which is empty if it is missing or damaged.

    :ivar cards: None unless the spec changes. A card that fails is no drift, because no update could repair it.
    """

    document: Mapping[str, Any]
    cards: tuple[Nic, ...] | None = None

    def with_same_cards(self, spec: NetworkSpec) -> dict[str, Any]:
        """Return the document for a spec if the configured cards can stay; otherwise an empty one."""
        kept = kept_cards(spec, configured_cards(self.document), self.cards)
        return network_document(spec, kept) if kept else {}


class Network(Feature[NetworkSpec, Seen]):
    name = key = "network"
    drains = True
    spec_type = NetworkSpec

    def spec(self, fleet: Fleet, host: str) -> NetworkSpec | None:
        return fleet.hosts[host].network

    def edit(self, spec: NetworkSpec) -> str:
        def shared(part: dict[str, Any]) -> dict[str, Any]:
            if not part.get("address"):
                return part
            network = ip_interface(part["address"]).network
            if network.version == 6 or network.num_addresses == 1:
                # A rented server has such a network, and often its gateway, to itself.
                return part | {"address": network.prefixlen, "gateway": "gateway" in part}
            return part | {"address": str(network)}

        return repr(json.loads(super().edit(spec), object_hook=shared))

    def describe(self, old: NetworkSpec | None, new: NetworkSpec | None, *, first: bool) -> Step | None:
        if new is None:
            return Step("the network is no longer managed and stays as it is")
        text = f"the network changes ({'; '.join([str(new), *new.changes(old)])}; rolled back unless it works)"
        # An installation configures the network itself, except an earlier one.
        routes = "".join(f", route {route}" for route in new.all_static_routes)
        installed = f"the network becomes {new}{routes}, unless the host has it already"
        return Step(installed if first else text, may=[Action(Verb.CHANGE_NETWORK)])

    def plan(self, spec: NetworkSpec | None, seen: Seen) -> Plan:
        if spec is None or (seen.document and is_same(seen.with_same_cards(spec), seen.document)):
            return Plan()
        return Plan((Difference("network", f"{FILE} differs", str(spec)),))


FEATURE = Network()
