"""Files of a Consul agent on its host: user, binary, certificate, configuration and units."""

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any

from metalswarm.consul import spec as paths
from metalswarm.consul.binary import install_binary
from metalswarm.consul.register import (
    render_entry_script,
    render_entry_timer,
    render_entry_unit,
    render_service,
    render_service_body,
    render_token_header,
)
from metalswarm.consul.removed import CHECK_SCRIPT, CHECK_UNIT, render_check_script, render_check_unit
from metalswarm.consul.rotate import Reached, ensure_certificate
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.host.download_tools import ensure_download_tools
from metalswarm.host.service import ensure_units
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.access import with_port
from metalswarm.ssh.session import File, Ssh

# 1 is Consul's production timing: heartbeat and election time-outs of 1 s, lease 0.5 s
# (agent configuration reference, performance.raft_multiplier).
_RAFT_MULTIPLIER = 1
# Read only at the start, or changed through the API: a change needs no restart.
_LIVE = ("retry_join", "autopilot", "encrypt")


def render_config(spec: MemberSpec, secrets: ClusterSecrets, *, expect: int | None) -> str:
    """Return the text of /etc/consul.d/metalswarm.json. It has secrets.

    :param expect: number of servers for `bootstrap_expect`; None for clients and for a cluster with a leader. If it
        stayed in the file, servers that lost their data could form a second cluster.
    Source: Consul 1.15 agent configuration reference.
    """
    tokens: dict[str, str] = {"agent": secrets.agent_token(spec.host)}
    if expect is not None:
        # The agent's own token can be created only when there is a leader. With a token that does not exist yet, the
        # agent may retry as late as 30 s after its creation. So it starts with the management token.
        tokens["agent"] = tokens["initial_management"] = secrets.management_token
    config: dict[str, Any] = {
        "node_name": spec.host,
        "node_id": spec.node_id(secrets),
        "datacenter": spec.datacenter,
        "server": spec.server,
        "data_dir": paths.DATA,
        "bind_addr": spec.address,
        "advertise_addr": spec.address,
        # Users reach the API and the web page of servers. Clients answer their own host only.
        "client_addr": f"127.0.0.1 {spec.address}" if spec.server else "127.0.0.1",
        "ports": {"http": -1, "https": paths.HTTPS_PORT, "grpc": -1, "grpc_tls": -1, "dns": -1, "serf_wan": -1},
        "retry_join": [_joined(address) for name, address in sorted(spec.servers.items()) if name != spec.host],
        "retry_interval": "3s",
        "encrypt": secrets.gossip_key,
        "leave_on_terminate": not spec.server,
        "skip_leave_on_interrupt": True,
        "disable_update_check": True,
        "disable_remote_exec": True,
        "enable_local_script_checks": False,
        "ui_config": {"enabled": spec.server},
        "performance": {"raft_multiplier": _RAFT_MULTIPLIER},
        "tls": {
            "defaults": {
                "ca_file": f"{paths.TLS_FOLDER}/ca.pem",
                "cert_file": f"{paths.TLS_FOLDER}/cert.pem",
                "key_file": f"{paths.TLS_FOLDER}/key.pem",
                "verify_incoming": True,
                "verify_outgoing": True,
                "tls_min_version": "TLSv1_2",
            },
            "internal_rpc": {"verify_server_hostname": True},
            # Users authenticate with a token, as a browser has no certificate.
            "https": {"verify_incoming": False},
        },
        "acl": {
            "enabled": True,
            "default_policy": "deny",
            "down_policy": "extend-cache",
            "enable_token_persistence": True,
            "tokens": tokens,
        },
    }
    if spec.server:
        config["autopilot"] = {"min_quorum": len(spec.servers)}
    if expect is not None:
        config["bootstrap_expect"] = expect
    return json.dumps(config, indent=2, sort_keys=True) + "\n"


def _joined(address: str) -> str:
    """Return a server's address for `retry_join`. IPv6 addresses need brackets and a port."""
    return with_port(address, paths.SERF_PORT) if ":" in address else address


def render_unit() -> str:
    """Return the systemd unit of the agent. It records the version of the files that the agent was started with."""
    return f"""\
[Unit]
Description=Consul agent
Documentation=https://developer.hashicorp.com/consul
Wants=network-online.target
After=network-online.target
ConditionFileNotEmpty={paths.CONFIG}
StartLimitIntervalSec=0

[Service]
Type=exec
User={paths.USER}
Group={paths.USER}
RuntimeDirectory=consul
ExecStartPre=/bin/cp {paths.EDITION} {paths.LOADED_EDITION}
ExecStart={paths.BINARY} agent -config-dir={paths.CONFIG_FOLDER}
ExecReload=/bin/kill --signal HUP $MAINPID
KillMode=process
KillSignal=SIGTERM
TimeoutStopSec=30
Restart=always
RestartSec=2
LimitNOFILE=65536
NoNewPrivileges=yes

[Install]
WantedBy=multi-user.target
"""


def edition_of(config: str, rest: str) -> str:
    """Return a hash of all settings that need an agent restart after a change.

    Secrets are left out, because a reload reads tokens and certificates, and the keyring has the gossip key. The
    bootstrap settings are left out too.

    :param rest: the unit and the Consul version.
    """
    loaded = json.loads(config)
    loaded["acl"].pop("tokens")
    for key in _LIVE:
        loaded.pop(key, None)
    return hashlib.sha256((json.dumps(loaded, sort_keys=True) + rest).encode()).hexdigest()


_FOLDERS = """
user=$1 data=$2 config=$3 own=$4
getent passwd "$user" >/dev/null ||
  useradd --system --user-group --home-dir "$data" --no-create-home --shell /usr/sbin/nologin "$user"
install -d -m 0750 -o "$user" -g "$user" "$data"
install -d -m 0750 -o root -g "$user" "$config"
install -d -m 0755 -o root -g root "$(dirname "$own")"
install -d -m 0750 -o root -g "$user" "$own"
"""


@dataclass(frozen=True)
class Installed:
    """Rendered files of an agent.

    :ivar edition: hash that an agent records when it starts with these files.
    :ivar secrets: hash of everything that an agent reads on reload: tokens, gossip key, certificates.
    :ivar steady: configuration for a cluster that has a leader.
    :ivar birth: configuration for bootstrapping a cluster; equal to `steady` for clients.
    :ivar not_after: end of the certificate, ISO 8601, UTC.
    """

    edition: str
    secrets: str
    steady: str = field(repr=False)
    birth: str = field(repr=False)
    service: str = field(repr=False)
    not_after: str


def install(
    ctx: Context,
    ssh: Ssh,
    spec: MemberSpec,
    secrets: ClusterSecrets,
    reached: Reached,
    *,
    expect: int,
    in_service: bool,
) -> Installed:
    """Write all files except the configuration, which differs during the bootstrap. Starts nothing.

    :param reached: certificates that the host may use during a rotation.
    :param expect: number of servers that bootstrap the cluster.
    :param in_service: the agent runs, or was a server of an existing cluster.
    :raises PlanRefused: it is in service with certificates of another seed.
    """
    packages = ctx.run.deadline(ctx.fleet.deadlines.packages)
    ssh.script(_FOLDERS, paths.USER, paths.DATA, paths.CONFIG_FOLDER, paths.OWN_FOLDER)
    # The scripts below need curl too.
    ensure_download_tools(ssh, spec.artifact.url, packages)
    install_binary(ssh, spec.artifact)
    packages = ctx.run.deadline(ctx.fleet.deadlines.packages)
    certificate = ensure_certificate(ctx, ssh, spec, reached, in_service=in_service, deadline=packages)
    service = render_service(spec, secrets)
    files = [
        File(paths.SERVICE_BODY, render_service_body(spec), 0o640, paths.OWNER),
        File(paths.TOKEN_HEADER, render_token_header(spec, secrets), 0o600, f"{paths.USER}:{paths.USER}"),
        File(paths.ENTRY_SCRIPT, render_entry_script(spec), 0o755),
        File(CHECK_SCRIPT, render_check_script(spec), 0o755),
    ]
    unit = render_unit()
    units = {paths.UNIT: unit, paths.ENTRY_UNIT: render_entry_unit(), paths.ENTRY_TIMER: render_entry_timer()}
    units[CHECK_UNIT] = render_check_unit()
    ensure_units(ssh, units, files, enabled=[paths.UNIT, paths.ENTRY_TIMER, CHECK_UNIT])
    steady = render_config(spec, secrets, expect=None)
    birth = render_config(spec, secrets, expect=expect) if spec.server else steady
    edition = edition_of(steady, unit + spec.artifact.version)
    parts = (steady, service, certificate.fingerprint, reached.trusted)
    live = hashlib.sha256("\0".join(parts).encode()).hexdigest()
    return Installed(edition, live, steady, birth, service, certificate.not_after)


def write_config(ssh: Ssh, installed: Installed, *, birth: bool) -> bool:
    """Write the configuration and its edition. Return True if anything but the edition changed.

    The service definition is written after the bootstrap, because its token does not exist earlier.
    """
    config = installed.birth if birth else installed.steady
    files = [File(paths.EDITION, installed.edition, 0o644), File(paths.CONFIG, config, 0o640, paths.OWNER)]
    if not birth:
        files.append(File(paths.SERVICE, installed.service, 0o640, paths.OWNER))
    return bool(ssh.write_all(files) - {paths.EDITION})
