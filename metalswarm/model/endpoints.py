"""The entries of a host's containers in Swarm's DNS."""

from __future__ import annotations

import json

from metalswarm.model.entries import Entry


def checked_endpoints(container: Entry) -> dict[str, str]:
    """Return the endpoints of a container that has passed a health check, by the ID of their network."""
    if not str(container.get("Status", "")).endswith("(healthy)"):
        return {}
    networks = ((container.get("NetworkSettings") or {}).get("Networks") or {}).values()
    return {network["NetworkID"]: network["EndpointID"] for network in networks if network.get("IPAddress")}


def lacks_endpoint(network: Entry, endpoint: str) -> bool:
    """Return True if an overlay network, as its verbose inspection shows it, sends no traffic to an endpoint.

    The answer leads to a restart, so it must not depend on the layout of `Services`: only the list of attached
    containers may name the endpoint, and it must do so.
    """
    quoted, attached = json.dumps(endpoint), json.dumps(network.get("Containers"))
    others = json.dumps({key: value for key, value in network.items() if key != "Containers"})
    return network.get("Driver") == "overlay" and quoted in attached and quoted not in others
