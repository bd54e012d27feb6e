"""StackEngine on a host: binary, key, system user, systemd unit, and the controller's HTTP API."""

import hashlib
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any
from urllib.parse import quote

import httpx

from metalswarm.advice import on_host
from metalswarm.errors import ClusterError, PlanRefused
from metalswarm.host.artifact import digest_of, fetch
from metalswarm.host.data import DataFolder
from metalswarm.host.service import ensure_active, ensure_units, observe_unit, remove_unit
from metalswarm.logs.logged_http import LoggedClient
from metalswarm.settings.spec import ManagerDriver
from metalswarm.ssh.session import File, Ssh
from metalswarm.stackengine.driver import NodeSettings, RingNode, Running
from metalswarm.stackengine.spec import WEB_PAGE, WEB_PORT
from metalswarm.wait import Deadline

BINARY = "/usr/local/stackengine/stackengine"
CONFIG = "/etc/sysconfig/stackengine"
DATA = "/var/lib/stackengine"
LOG_FOLDER = "/var/log/stackengine"
USER = "stackengine"
UNIT = "stackengine.service"
EDITION = "/etc/metalswarm/stackengine.edition"
LOADED_EDITION = "/run/stackengine/edition"
DATA_FOLDER = DataFolder(DATA, UNIT, record="/etc/metalswarm/stackengine.data", used=CONFIG)

_KEY = re.compile(r'^ID="(.*)"$', re.MULTILINE)
_ARGUMENTS = re.compile(r'^STACKENGINE_ARGS="(.*)"$', re.MULTILINE)


def render_config(settings: NodeSettings) -> str:
    """Return the text of /etc/sysconfig/stackengine. It has the key.

    :raises ValueError: the key cannot be written to an environment file.
    Source: the vendor's installer: keys ID and STACKENGINE_ARGS, flags -admin, -join, -mesh, -bind.
    """
    key = settings.key.strip()
    if not key or not key.isprintable():
        raise ValueError("a StackEngine key is one line of printable characters")
    flags = ["-admin"] if settings.admin else []
    flags.append(f"-bind={settings.bind}")
    if settings.seed is not None:
        flags.append(f"-{'join' if settings.admin else 'mesh'}={settings.seed}")
    escaped = key.replace("\\", "\\\\").replace('"', '\\"')
    return f'ID="{escaped}"\nSTACKENGINE_ARGS="{" ".join(flags)}"\n'


def parse_arguments(config: str) -> Running | None:
    """Read the arguments from the output of :func:`render_config`; None for any other text."""
    found = _ARGUMENTS.search(config)
    if found is None:
        return None
    flags = dict(part.removeprefix("-").partition("=")[::2] for part in found[1].split())
    if "bind" not in flags:
        return None
    return Running("admin" in flags, flags.get("join") or flags.get("mesh"), flags["bind"])


def parse_key(config: str) -> str | None:
    """Read the key from the output of :func:`render_config`; None for any other text."""
    found = _KEY.search(config)
    return re.sub(r"\\(.)", r"\1", found[1]) if found else None


def render_unit() -> str:
    return f"""\
[Unit]
Description=StackEngine controller
Wants=network-online.target
After=network-online.target docker.service
ConditionFileNotEmpty={CONFIG}
StartLimitIntervalSec=0

[Service]
Type=exec
User={USER}
Group={USER}
EnvironmentFile={CONFIG}
RuntimeDirectory=stackengine
StateDirectory=stackengine
StateDirectoryMode=0750
LogsDirectory=stackengine
LogsDirectoryMode=0750
ExecStartPre=/bin/cp {EDITION} {LOADED_EDITION}
ExecStart={BINARY} $STACKENGINE_ARGS -data={DATA} -logfile={LOG_FOLDER}/stackengine.log
Restart=always
RestartSec=2
LimitNOFILE=65536
NoNewPrivileges=yes

[Install]
WantedBy=multi-user.target
"""


def edition_of(config: str, unit: str, binary: str) -> str:
    """Return a hash of all files that need a restart after a change.

    :param binary: SHA-256 of the binary.
    """
    return hashlib.sha256("\0".join((config, unit, binary)).encode()).hexdigest()


_SECONDS = 10.0

# The user needs the docker group before the first start. An engine normally creates that group.
_USER = """
user=$1 data=$2
getent group docker >/dev/null || groupadd --system docker
getent passwd "$user" >/dev/null ||
  useradd --system --user-group --home-dir "$data" --no-create-home --shell /usr/sbin/nologin "$user"
id -nG "$user" | tr ' ' '\\n' | grep -qx docker || usermod --append --groups docker "$user"
"""

_CLEAR = 'rm -rf -- "$1" "$2"'


def observe_settings(ssh: Ssh) -> Running | None:
    """Return the node's settings on the host, or None if it is not installed."""
    config = ssh.read(CONFIG)
    arguments = parse_arguments(config.decode("utf-8", "replace")) if config is not None else None
    if arguments is None:
        return None
    data = ssh.run(["test", "-e", DATA], check=False).rc == 0
    return replace(arguments, has_data=data)


def read_key(ssh: Ssh) -> str | None:
    """Return the key (secret) from the node's configuration, or None."""
    config = ssh.read(CONFIG)
    return parse_key(config.decode("utf-8", "replace")) if config is not None else None


def install_node(ssh: Ssh, settings: NodeSettings, *, deadline: Deadline) -> bool:
    """Install, configure and start the node. Return True if it was started or restarted.

    :param deadline: for the start; its time begins after the download.
    """
    ssh.script(_USER, USER, DATA)
    digest = digest_of(ssh, settings.artifact)
    fetch(ssh, settings.artifact.url, digest, BINARY, 0o755)
    # The download has its own time limit, so the start gets its full time from now.
    deadline = deadline.run.deadline(deadline.seconds)
    config, unit = render_config(settings), render_unit()
    edition = edition_of(config, unit, digest)
    ensure_units(ssh, {UNIT: unit}, [File(EDITION, edition, 0o644), File(CONFIG, config, 0o600)])
    up = observe_unit(ssh, UNIT).up
    loaded = ssh.read(LOADED_EDITION) if up else None
    return ensure_active(ssh, UNIT, deadline=deadline, restarted=loaded != edition.encode())


def clear_node(ssh: Ssh, *, deadline: Deadline) -> None:
    """Stop the node, and delete its key, configuration and data."""
    remove_unit(ssh, UNIT, deadline=deadline)
    for path in (CONFIG, EDITION, DATA_FOLDER.record):
        ssh.remove(path)
    ssh.script(_CLEAR, DATA, LOG_FOLDER)


@contextmanager
def open_api(ssh: Ssh, key: str) -> Iterator[ManagerApi]:
    """Connect to the API of the host's node."""
    # Through the SSH connection to the loopback port, so the key is never sent unencrypted.
    with (
        ssh.tunnel_port(WEB_PORT) as socket,
        LoggedClient(
            ssh.access.host,
            transport=httpx.HTTPTransport(uds=str(socket)),
            base_url=f"http://localhost:{WEB_PORT}",
            headers={"Authorization": f"Bearer {key.strip()}"},
            timeout=_SECONDS,
            trust_env=False,
        ) as client,
    ):
        yield ManagerApi(ssh.access.host, client)


def require_stackengine(kind: ManagerDriver) -> None:
    """Refuse a setting `manager.driver` that has no node on the hosts.

    :raises PlanRefused: `none` installs nothing.
    """
    if kind is not ManagerDriver.STACKENGINE:
        raise PlanRefused(
            f"driver {kind.value!r} installs no container manager",
            next_step=f"set `manager.driver: {ManagerDriver.STACKENGINE}` of the cluster in the stack file",
        )


class ManagerApi:
    """Client for the controller's API on one host. Its calls raise :class:`ClusterError`."""

    def __init__(self, host: str, client: httpx.Client) -> None:
        self._host = host
        self._client = client

    def version(self) -> str:
        """Return the version from the probe pages. Raises an error if the node does not serve yet."""
        version = self._text("/version", "Release")
        self._text(WEB_PAGE, "StackEngine Controller")
        return version.strip()

    def nodes(self) -> tuple[RingNode, ...]:
        """Return all nodes that this node knows, including itself."""
        rows: list[dict[str, Any]] = self._call("GET", "/api/nodes").json()
        return tuple(
            RingNode(
                name=str(row["name"]),
                address=str(row["address"]),
                admin=row["role"] == "admin",
                active=row["state"] == "Active",
                registered_with=str(row["registered_with"]),
            )
            for row in rows
        )

    def enter(self, key: str, *, use: bool) -> None:
        """Make the running node accept another key. With `use`, it also sends that key to other nodes."""
        self._call("PUT", "/api/licence", body={"key": key.strip(), "use": use})

    def remove(self, name: str) -> bool:
        """Deregister another node from the whole ring. Return False if it was not registered."""
        return self._call("DELETE", f"/api/nodes/{quote(name, safe='')}", ok=(200, 404)).status_code == 200

    def _text(self, path: str, word: str) -> str:
        text = self._call("GET", path).text
        show = f"ss -Hltnp 'sport = :{WEB_PORT}'"
        if word not in text:
            raise ClusterError(
                f"port {WEB_PORT} is not served by a StackEngine controller",
                host=self._host,
                tried=[f"GET :{WEB_PORT}{path}"],
                seen=text[:100],
                next_step=f"end the program that uses this port on {self._host}. {on_host(self._host, show)} shows it",
            )
        return text

    def _call(
        self, method: str, path: str, *, ok: tuple[int, ...] = (200,), body: dict[str, Any] | None = None
    ) -> httpx.Response:
        shown = f"{method} :{WEB_PORT}{path}"
        restart = f"run {on_host(self._host, 'systemctl restart stackengine')}"
        try:
            response = self._client.request(method, path, json=body)
        except httpx.TransportError as error:
            seen = str(error) or type(error).__name__
            raise ClusterError(
                "the controller does not answer", host=self._host, tried=[shown], seen=seen, next_step=restart
            ) from None
        if response.status_code not in ok:
            raise ClusterError(
                "the controller refused a request",
                host=self._host,
                tried=[shown],
                seen=f"{response.status_code}: {response.text.strip()[:200]}",
                next_step="run `pulumi up`, which gives all nodes the key of the configuration"
                if response.status_code == 401
                else restart,
            )
        return response
