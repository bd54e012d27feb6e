"""The Docker stack of the key `https`: Traefik on each manager."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from metalswarm.compose.services.routes import NETWORK
from metalswarm.compose.source import Source
from metalswarm.compose.syntax.document import write_document
from metalswarm.compose.syntax.names import HTTPS, PROXY_DIRECTORY
from metalswarm.compose.syntax.variables import escape
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.settings.spec import ClusterSpec

_SOCKET = "/var/run/docker.sock"
_OPTIONS = (
    "--global.checknewversion=false",
    "--entrypoints.web.address=:80",
    "--entrypoints.web.http.redirections.entrypoint.to=websecure",
    # ACME challenges and the users' own routers on port 80 come before the redirection.
    "--entrypoints.web.http.redirections.entrypoint.priority=1",
    "--entrypoints.websecure.address=:443",
    "--entrypoints.websecure.asdefault=true",
    "--entrypoints.websecure.http.tls=true",
    # This limits the time for a whole upload. Traefik's default is 60 s.
    "--entrypoints.websecure.transport.respondingtimeouts.readtimeout=1h",
    # The managers ask the API from inside the proxy's network namespace. No other container or host can reach it.
    "--api=true",
    "--entrypoints.metalswarm.address=127.0.0.1:8403",
    "--ping.manualrouting=true",
    "--providers.file.directory=/certificates",
    "--providers.swarm.exposedbydefault=false",
    f"--providers.swarm.network={NETWORK}",
    # Docker signals a task 2 s after Swarm has decided to stop it. By then, it must get no more requests.
    "--providers.swarm.refreshseconds=1s",
    "--providers.providersthrottleduration=100ms",
    # Swarm lists the tasks of a dead host for some time. Requests are retried only if no connection is made.
    "--serverstransport.forwardingtimeouts.dialtimeout=250ms",
    "--serverstransport.forwardingtimeouts.idleconntimeout=1s",
)


def proxy_stack(cluster: ClusterSpec, root: Path, values: Mapping[str, str], problems: Problems) -> Source | None:
    """Return None for a cluster without `https`.

    :param values: secrets by profile.
    """
    https = cluster.https
    if https is None:
        return None
    # The file uses none of these, but a change must start a release, whose last step renews the certificates.
    inputs = {"issuer": f"{https.server} {https.email} {https.ca}"}
    if https.dns:
        inputs["dns"] = f"{https.dns} {values.get(https.dns.credentials)}"
    if https.lego:
        inputs["lego"] = str(https.lego)
    notes = []
    if https.certificates:
        from metalswarm.compose.generated.own_certificates import read_own_certificates  # cryptography is slow to load

        for number, certificate in enumerate(read_own_certificates(cluster, root, values, problems)):
            inputs[f"certificate-{number}"] = certificate.chain + certificate.key
            names = ", ".join(certificate.names)
            notes.append(f"your certificate for {names} is served; it expires on {certificate.ends:%Y-%m-%d}")
    network: dict[str, Any] = {"name": NETWORK}
    if https.subnet:
        network["ipam"] = {"config": [{"subnet": https.subnet}]}
    document = {
        "version": "3.8",
        "services": {"proxy": proxy_service(https)},
        "networks": {"proxy": network},
    }
    files = {"https.yml": write_document(escape(document))}
    return Source(HTTPS, files, secrets=inputs, place=f"clusters.{cluster.name}.https", notes=tuple(notes))


def proxy_service(https: HttpsSpec) -> dict[str, Any]:
    return {
        "image": https.image,
        "command": [*_OPTIONS, *https.options],
        # Host mode keeps the client's address.
        "ports": [_in_host_mode(port) for port in published_ports(https)],
        "volumes": [f"{_SOCKET}:{_SOCKET}:ro", f"{PROXY_DIRECTORY}:/certificates:ro"],
        "networks": ["proxy"],
        # Traefik gives open requests 10 s.
        "stop_grace_period": "15s",
        "deploy": {
            "mode": "global",
            "endpoint_mode": "dnsrr",
            "placement": {"constraints": ["node.role == manager"]},
            "update_config": {"delay": "10s", "failure_action": "rollback"},
        },
    }


def published_ports(https: HttpsSpec) -> list[str]:
    """Return the proxy's ports, like `443/tcp`."""
    return list(dict.fromkeys(("80/tcp", "443/tcp", *https.ports)))


def is_traefik(image: str) -> bool:
    return bool(re.fullmatch(r"(.*/)?traefik([:@].*)?", image))


def traefik_version(image: str) -> tuple[int, ...]:
    """Return the numbers in the tag of an image of Traefik; none for another image, or a tag like `latest`."""
    tag = re.search(r"traefik:v?(\d+(?:\.\d+)*)", image) if is_traefik(image) else None
    return tuple(map(int, tag[1].split("."))) if tag else ()


def _in_host_mode(port: str) -> dict[str, Any]:
    number, _, protocol = port.partition("/")
    return {"target": int(number), "published": int(number), "protocol": protocol, "mode": "host"}
