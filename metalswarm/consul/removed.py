"""The check at boot that keeps a removed host out of Consul.

A host that was removed while it was off still has the gossip key, and a former server would even vote again. Its tokens
were deleted, so it asks for one of them. Without an answer the agent starts, as all must after a power failure.
"""

import shlex

from metalswarm.consul import spec as paths
from metalswarm.consul.api import UNKNOWN_TOKEN
from metalswarm.consul.spec import MemberSpec
from metalswarm.script_files import fill_script, read_script
from metalswarm.settings.access import with_port

CHECK_UNIT = "metalswarm-consul-member.service"
CHECK_SCRIPT = f"{paths.OWN_FOLDER}/check-member"


def render_check_script(spec: MemberSpec) -> str:
    """Return the script that cancels the agent's start. Only Consul's leader answers a consistent read."""
    servers = [with_port(one, paths.HTTPS_PORT) for name, one in sorted(spec.servers.items()) if name != spec.host]
    return fill_script(
        read_script(__package__, "check_member.sh"),
        servers=shlex.join(servers),
        tls_folder=paths.TLS_FOLDER,
        token_header=paths.TOKEN_HEADER,
        unknown_token=UNKNOWN_TOKEN,
        unit=paths.UNIT,
    )


def render_check_unit() -> str:
    """Return the unit. The agent does not require it, so an update can start the agent of a host that returns."""
    return f"""\
[Unit]
Description=Check that this host is still a member of its Consul cluster
Wants=network-online.target
After=network-online.target
Before={paths.UNIT}
ConditionFileNotEmpty={paths.CONFIG}

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/bin/env {CHECK_SCRIPT}
TimeoutStartSec=30

[Install]
WantedBy=multi-user.target
"""
