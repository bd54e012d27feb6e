"""Registration of a swarm node in Consul: a service with a check, and an entry in the node list of classic Swarm."""

import json
from typing import Any

from metalswarm.consul import spec as paths
from metalswarm.consul.kv import escaped
from metalswarm.consul.spec import MemberSpec
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.script_files import fill_script, read_script
from metalswarm.settings.access import with_port

SERF_CHECK = "serfHealth"
"""ID of Consul's own check of a host: its agent answers the gossip of the others."""
SWARM_CHECK = "swarm-gossip"
"""ID of our check of a host: its port for the swarm's gossip is open."""
CHECK_SECONDS = 5
"""Longest time after which an agent repeats that check: the interval of agents that release 0.4 has configured."""
_CHECK_NAME = "swarm gossip port"
# Every join and every restart of an engine waits for the next check. This is the shortest interval that Consul allows.
_INTERVAL = "1s"
_TIMEOUT = "2s"
# Consul's minimum is 1 min. One hour is long enough for maintenance of the engine.
_DEREGISTER_AFTER = "60m"


def line_key(address: str) -> str:
    """Return the key of an address in the node list. Its value is the address and port of the engine."""
    return f"{paths.NODE_PREFIX}/{escaped(address)}"


def old_line_key(address: str) -> str:
    """Return the old key of an address, which has a colon."""
    return f"{paths.NODE_PREFIX}/{with_port(address, paths.ENGINE_PORT)}"


def node_key(spec: MemberSpec) -> str:
    """Return the host's key in the node list of the 2015 Swarm managers, which read only the value."""
    return line_key(spec.address)


def render_service(spec: MemberSpec, secrets: ClusterSecrets) -> str:
    """Return the service definition. It has the registration token.

    The check connects to the swarm's gossip port. So the service is registered before the host joins and passes after
    it.
    """
    service: dict[str, Any] = {
        "id": paths.SWARM_SERVICE,
        "name": paths.SWARM_SERVICE,
        "address": spec.address,
        "port": paths.ENGINE_PORT,
        "token": secrets.swarm_token(spec.host),
        "checks": [
            {
                "id": SWARM_CHECK,
                "name": _CHECK_NAME,
                "tcp": with_port(spec.address, paths.SWARM_GOSSIP_PORT),
                "interval": _INTERVAL,
                "timeout": _TIMEOUT,
                "deregister_critical_service_after": _DEREGISTER_AFTER,
            }
        ],
    }
    return json.dumps({"service": service}, indent=2, sort_keys=True) + "\n"


def render_service_body(spec: MemberSpec) -> str:
    """Return the same service for the agent's HTTP API, without the token."""
    body = {
        "ID": paths.SWARM_SERVICE,
        "Name": paths.SWARM_SERVICE,
        "Address": spec.address,
        "Port": paths.ENGINE_PORT,
        "Checks": [
            {
                "CheckID": SWARM_CHECK,
                "Name": _CHECK_NAME,
                "TCP": with_port(spec.address, paths.SWARM_GOSSIP_PORT),
                "Interval": _INTERVAL,
                "Timeout": _TIMEOUT,
                "DeregisterCriticalServiceAfter": _DEREGISTER_AFTER,
            }
        ],
    }
    return json.dumps(body, indent=2, sort_keys=True) + "\n"


def session_body() -> dict[str, Any]:
    """Return the session that owns the host's entry. If gossip marks the host as failed, Consul deletes both."""
    return {"Name": paths.SWARM_SERVICE, "Behavior": "delete", "LockDelay": "1ms", "NodeChecks": ["serfHealth"]}


def render_swarm_policy(spec: MemberSpec) -> str:
    """Return the ACL policy of the registration token: this host's service, sessions and keys."""
    rules = f"""\
service "{paths.SWARM_SERVICE}" {{ policy = "write" }}
session "{spec.host}" {{ policy = "write" }}
key "{node_key(spec)}" {{ policy = "write" }}
"""
    if spec.https:
        rules += f'key_prefix "{paths.HTTPS_PREFIX}" {{ policy = "write" }}\n'
        rules += f'agent "{spec.host}" {{ policy = "read" }}\n'  # for `consul lock`
    return rules


def render_token_header(spec: MemberSpec, secrets: ClusterSecrets) -> str:
    """Return the registration token as a header file for curl, which keeps it out of process lists."""
    return f"X-Consul-Token: {secrets.swarm_token(spec.host)}\n"


def render_entry_script(spec: MemberSpec) -> str:
    """Return the script that restores the host's entry in the node list. It has no secrets.

    The entry belongs to a session. When gossip marks the host as failed, Consul ends the session and deletes the entry.
    """
    gossip = f"{paths.SWARM_GOSSIP_PORT:04X}"
    session, line = json.dumps(session_body()), with_port(spec.address, paths.ENGINE_PORT)
    return fill_script(
        read_script(__package__, "node_entry.sh"),
        https_port=paths.HTTPS_PORT,
        key=node_key(spec),
        tls_folder=paths.TLS_FOLDER,
        token_header=paths.TOKEN_HEADER,
        service=paths.SWARM_SERVICE,
        service_body=paths.SERVICE_BODY,
        gossip_port_hex=gossip,
        session=session,
        entry=line,
    )


def render_entry_unit() -> str:
    """Return the unit that runs the script once. The timer repeats it while the agent runs."""
    return f"""\
[Unit]
Description=Entry of this host in the swarm's node list in Consul
After={paths.UNIT}
Requisite={paths.UNIT}

[Service]
Type=oneshot
User={paths.USER}
Group={paths.USER}
ExecStart=/usr/bin/env {paths.ENTRY_SCRIPT}
TimeoutStartSec=40
NoNewPrivileges=yes
ProtectSystem=strict
LogLevelMax=notice
"""


def render_entry_timer() -> str:
    return f"""\
[Unit]
Description=Restores the entry of this host in the swarm's node list in Consul
After={paths.UNIT}
BindsTo={paths.UNIT}

[Timer]
OnActiveSec=1s
OnUnitInactiveSec=10s
AccuracySec=1s

[Install]
WantedBy={paths.UNIT}
"""
