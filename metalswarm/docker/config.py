"""Engine configuration: daemon.json, systemd drop-in, swarm client port and TLS checks."""

import json
import ssl
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from metalswarm.advice import on_host, restart_docker
from metalswarm.cluster.rollout_state.disrupt import DRAINED_NOTE
from metalswarm.context import Context
from metalswarm.docker import spec as paths
from metalswarm.docker.api import DockerApi, EngineSilent
from metalswarm.docker.data import swarm_folder
from metalswarm.docker.fixes import find_fixes
from metalswarm.docker.package import is_runtime_exposed
from metalswarm.docker.packet_filter import find_lost_rules, find_no_forwarding
from metalswarm.docker.spec import TLS_PORT, EngineSpec, EngineStatus
from metalswarm.errors import ClusterError, HostError, HostFault, PlanRefused
from metalswarm.host import selinux
from metalswarm.host.service import ensure_active, ensure_units, observe_unit, remove_unit, stop
from metalswarm.logs.logged_http import LoggedClient
from metalswarm.pki.authority import Authority, admits_hosts
from metalswarm.pki.certificates import client_certificate, specimen_of_host
from metalswarm.pki.served import first_end
from metalswarm.settings.access import Access, every_address
from metalswarm.settings.checking.daemon import swarm_conflicts
from metalswarm.settings.spec import EngineRule
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS, Deadline, Pending, wait_until

TLS_DIRECTORY = "/etc/docker/metalswarm"
AUTHORITIES = f"{TLS_DIRECTORY}/ca.pem"
"""The engine verifies its clients with this file, and reads it only at its start."""

_OURS: dict[str, Any] = {
    "tls": True,
    "tlsverify": True,
    "tlscacert": AUTHORITIES,
    "tlscert": f"{TLS_DIRECTORY}/cert.pem",
    "tlskey": f"{TLS_DIRECTORY}/key.pem",
}


def daemon_json(user: Mapping[str, Any], *, host: str, in_swarm: bool) -> str:
    """Return the content of daemon.json: the user's keys and our TLS keys, sorted.

    :param user: keys from the settings, without those that control access to the engine.
    :param in_swarm: the host belongs to a cluster.
    :raises PlanRefused: a key is reserved, or prevents swarm mode.
    Source: dockerd reference, "Daemon configuration file".
    """
    taken = sorted(key for key in user if key == "hosts" or key.startswith("tls"))
    if taken:
        raise PlanRefused(
            f"docker.daemon sets {', '.join(taken)}: reserved, because these keys control access to the engine",
            host=host,
            next_step=f"{_without(taken)}. The engine listens on its socket, and with mutual TLS on port {TLS_PORT}",
        )
    for key, allowed in swarm_conflicts(user).items() if in_swarm else ():
        raise PlanRefused(
            f"docker.daemon sets {key}, which is incompatible with swarm mode",
            host=host,
            next_step=f"{_without([key])}. Allowed is {allowed}",
        )
    return json.dumps({**user, **_OURS}, indent=2, sort_keys=True) + "\n"


def _without(keys: Sequence[str]) -> str:
    return ", ".join(f"remove `docker.daemon.{key}` from the stack file" for key in keys)


def without_ours(content: str) -> str | None:
    """Return daemon.json without our keys, or None if no key is left."""
    try:
        found = json.loads(content)
    except ValueError:
        return content
    if not isinstance(found, dict):
        return content
    rest = {key: value for key, value in found.items() if key not in _OURS or value != _OURS[key]}
    return json.dumps(rest, indent=2, sort_keys=True) + "\n" if rest else None


def foreign_keys(found: str | None, written: str | None, wanted: str) -> list[str]:
    """Return the settings of a foreign daemon.json that our file would remove, sorted.

    :param found: the file on the host, or None.
    :param written: the file that we wrote last, or None.
    :param wanted: the file that we want to write.
    """
    if found is None or written is not None or not found.strip():
        return []
    try:
        present, to_be = json.loads(found), json.loads(wanted)
    except ValueError:
        return ["(the file is not JSON)"]
    if not isinstance(present, dict):
        return ["(the file is not a JSON object)"]
    return sorted(key for key, value in present.items() if key not in to_be or not _contains(to_be[key], value))


def _contains(wanted: Any, present: Any) -> bool:
    """Return True if a value stays. Defaults may be added to a map."""
    if isinstance(wanted, dict) and isinstance(present, dict):
        return present.items() <= wanted.items()
    return bool(wanted == present)


def listening_drop_in(fragment: str, *, host: str, address: str) -> str:
    """Return a drop-in that makes the engine listen on its socket and on the TLS port.

    The drop-in extends the packaged command line, because paths and containerd options differ between packages. "hosts"
    in daemon.json is not possible, because dockerd refuses it together with `-H`.

    :param fragment: the unit file of the package.
    :param address: the host's address.
    :raises PlanRefused: the unit starts no dockerd.
    Source: systemd.service(5), ExecStart; dockerd reference, "Daemon socket option".
    """
    command = ""
    for line in fragment.replace("\\\n", " ").splitlines():
        key, _, value = line.partition("=")
        if key.strip() == "ExecStart":
            command = value.strip()
    if "dockerd" not in command:
        raise PlanRefused(
            "docker.service does not start dockerd",
            host=host,
            tried=["read ExecStart= of the packaged unit"],
            next_step="set `docker.package: docker.io` in the stack file, or the package of your Docker Engine",
        )
    words = command.split()
    if not any(word in ("-H", "--host") or word.startswith(("-H", "--host=")) for word in words):
        command += " -H unix:///var/run/docker.sock"
    listen = f"-H tcp://{every_address(address)}:{TLS_PORT}"
    # Options from an environment file stay last, so that they override those of the package.
    head, dollar, tail = command.partition(" $")
    return f"[Service]\nExecStart=\nExecStart={head} {listen}{dollar}{tail}\n"


_NAME = "metalswarm-swarm-port"
# /lib where /usr is not merged.
_PROXIES = ("/usr/lib/systemd/systemd-socket-proxyd", "/lib/systemd/systemd-socket-proxyd")


def port_units(port: int, proxy: str, address: str, *, confined: bool = False) -> tuple[str, str]:
    """Return the texts of the socket unit and the service unit.

    :param address: the host's address.
    :param confined: the host has SELinux. Its policy does not let the proxy enter its domain with NoNewPrivileges,
        which DynamicUser implies.
    Source: systemd.socket(5), systemd-socket-proxyd(8).
    """
    user = "User=nobody" if confined else "DynamicUser=yes\nNoNewPrivileges=yes"
    socket = (
        f"[Unit]\nDescription=Swarm client port {port}, mutual TLS\n\n"
        f"[Socket]\nListenStream={every_address(address)}:{port}\nNoDelay=yes\n\n"
        "[Install]\nWantedBy=sockets.target\n"
    )
    service = (
        f"[Unit]\nDescription=Swarm client port {port} to the Docker Engine\n"
        f"Requires={_NAME}.socket\nAfter={_NAME}.socket docker.service\n\n"
        f"[Service]\nExecStart={proxy} 127.0.0.1:{TLS_PORT}\n{user}\n"
    )
    return socket, service


def ensure_swarm_port(ssh: Ssh, port: int, *, deadline: Deadline) -> bool:
    """Forward `port` on all addresses to the engine's TLS port. Return True if anything changed."""
    confined = selinux.read_mode(ssh) is not selinux.Mode.DISABLED
    socket, service = port_units(port, _proxy(ssh), ssh.access.own_address, confined=confined)
    if confined:
        selinux.enable_booleans(deadline.run, ssh, paths.PROXY_BOOLEANS)
    units = {f"{_NAME}.service": service, f"{_NAME}.socket": socket}
    changed = ensure_units(ssh, units, enabled=[f"{_NAME}.socket"])
    if changed or f":{port} " not in _listening(ssh):
        # systemd cannot change a socket while its service runs.
        stop(ssh, f"{_NAME}.socket", deadline=deadline, disable=False)
        stop(ssh, f"{_NAME}.service", deadline=deadline, disable=False)
        changed = True
    return ensure_active(ssh, f"{_NAME}.socket", deadline=deadline) or changed


def remove_swarm_port(ssh: Ssh, *, deadline: Deadline) -> bool:
    """Close the port and remove its units. Return True if they existed."""
    return remove_unit(ssh, f"{_NAME}.socket", f"{_NAME}.service", deadline=deadline)


def _listening(ssh: Ssh) -> str:
    """Return the addresses of the socket unit, or an empty string if it is not active."""
    if not observe_unit(ssh, f"{_NAME}.socket").up:
        return ""
    return ssh.run(["systemctl", "show", "--property=Listen", "--value", "--", f"{_NAME}.socket"]).stdout


def _proxy(ssh: Ssh) -> str:
    for path in _PROXIES:
        if ssh.run(["test", "-x", path], check=False).rc == 0:
            return path
    raise HostError(
        "systemd-socket-proxyd is missing",
        fault=HostFault.NOT_READY,
        host=ssh.access.host,
        tried=list(_PROXIES),
        next_step=f"install the package of systemd that has it on {ssh.access.host}",
    )


_CALL_SECONDS = 10.0


def accepts_hosts(started: str | None, authorities: str | None) -> bool:
    """Return True if an engine accepts the certificates of hosts, now or after its next start.

    :param started: record of its last start; None without one.
    :param authorities: content of :data:`AUTHORITIES`; None without one.
    """
    try:
        refuses = started is None or json.loads(started)["refuses_hosts"] is True
    except ValueError, KeyError, TypeError:
        refuses = False
    return not refuses or admits_hosts(authorities)


def check_tls(ssh: Ssh, port: int, *, authority: Authority, deadline: Deadline, refuses_hosts: bool = False) -> None:
    """Check from the host itself that the port requires a client certificate of `authority`.

    :param port: on the host's loopback address.
    :param refuses_hosts: also check that it refuses the certificate of a host.
    :raises ClusterError: no answer with a certificate in time, or an answer to a client that must be refused.
    """
    host = ssh.access.host
    with ssh.tunnel_port(port) as path:
        trusted = tls_context(authority, with_certificate=True)
        wait_until(
            f"port {port} answers a client with a certificate",
            lambda: _answers(path, trusted),
            deadline=deadline,
            fail=lambda late, seen: ClusterError(
                late,
                host=host,
                tried=[f"GET https://localhost:{port}/_ping from the host itself"],
                seen=ssh.tunnel_failure(path) or seen,
                next_step=restart_docker(host),
            ),
            host=host,
        )
        answer = _ask(path, tls_context(authority, with_certificate=False))
        if isinstance(answer, int):
            raise ClusterError(
                f"port {port} accepts clients without a certificate",
                host=host,
                tried=[f"GET https://localhost:{port}/_ping without a certificate"],
                seen=f"HTTP status {answer}",
                next_step=f"remove other options `-H` and `--tls` of dockerd on {host}. "
                f"{on_host(host, 'systemctl cat docker')} shows them",
            )
        if refuses_hosts and isinstance(answer := _ask(path, _context(authority, specimen_of_host(authority))), int):
            raise ClusterError(
                f"port {port} accepts the certificates of hosts",
                host=host,
                tried=[f"GET https://localhost:{port}/_ping with a certificate like a host's certificate"],
                seen=f"HTTP status {answer}",
                next_step=restart_docker(host),
            )


def _answers(path: Path, context: ssl.SSLContext) -> bool | Pending:
    answer = _ask(path, context)
    return True if answer == 200 else Pending(str(answer))


def _ask(path: Path, context: ssl.SSLContext) -> int | str:
    """Return the HTTP status, or the connection error as text."""
    try:
        with LoggedClient(transport=httpx.HTTPTransport(uds=str(path), verify=context), timeout=_CALL_SECONDS) as http:
            return http.get("https://localhost/_ping").status_code
    except httpx.TransportError as error:
        return f"{type(error).__name__}: {error}"


def tls_context(authority: Authority, *, with_certificate: bool) -> ssl.SSLContext:
    """Return a TLS context that trusts only `authority`, with or without a new client certificate."""
    return _context(authority, client_certificate(authority, "metalswarm check", 1) if with_certificate else None)


def _context(authority: Authority, client: tuple[str, str] | None) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=authority.certificate)
    if client:
        certificate, key = client
        # The ssl module reads keys only from files. The folder is private and deleted immediately.
        with tempfile.TemporaryDirectory(prefix="ms-") as folder:
            for name, text in (("cert.pem", certificate), ("key.pem", key)):
                file = Path(folder, name)
                file.touch(mode=0o600)
                file.write_text(text)
            context.load_cert_chain(Path(folder, "cert.pem"), Path(folder, "key.pem"))
    return context


def is_ahead(started: str | None) -> bool:
    """Return True if the record of the last start has :attr:`EngineSpec.ahead`."""
    return '"ahead": true' in (started or "")


def observe_engine(ctx: Context, access: Access) -> EngineStatus:
    """Read the state of a host's engine.

    :raises HostError: no SSH connection to the host.
    """
    ssh = ctx.ssh.connect(access, deadline=ctx.run.deadline(LOOK_SECONDS))
    unit = observe_unit(ssh, paths.UNIT)
    if unit.load == "not-found":
        return EngineStatus(installed=False, active=False)
    pem, note, written, found, started, authorities, changed = ssh.read_all(
        f"{TLS_DIRECTORY}/cert.pem",
        DRAINED_NOTE,
        paths.WRITTEN,
        paths.DAEMON_JSON,
        paths.STARTED,
        AUTHORITIES,
        paths.RECONFIGURED,
    )
    certificate, not_after = _certificate_seen(ssh, pem, started)
    seen = EngineStatus(
        installed=True,
        active=unit.up,
        certificate=certificate,
        not_after=not_after,
        drained=note is not None,
        # Without our copy, Metalswarm has not written the file.
        edited=written is not None and written != found,
        accepts_hosts=accepts_hosts(as_text(started), as_text(authorities)),
        runtime_exposed=is_runtime_exposed(ssh),
        reconfigured=changed is not None or is_ahead(as_text(started)),
        lost_certificates=started is not None and not (certificate and authorities and _has_key(ssh)),
    )
    if not unit.up:
        return seen
    seen = replace(seen, lost_rules=find_lost_rules(ssh) is not None, no_forwarding=find_no_forwarding(ssh) is not None)
    seen = _with_fixes(ctx, ssh, seen) if written is not None else seen
    try:
        with DockerApi(ssh, timeout=10) as api:
            info = api.info()
    except EngineSilent:
        return seen
    state = swarm_state(info)
    error = str(info["Swarm"]["Error"]) if state == "error" else ""
    return replace(seen, version=str(info["ServerVersion"]), swarm=state, swarm_error=error)


def _with_fixes(ctx: Context, ssh: Ssh, seen: EngineStatus) -> EngineStatus:
    host, docker = ctx.fleet.hosts.get(ssh.access.host), ctx.fleet.docker
    if host is None or host.engine is EngineRule.KEEP:
        return seen
    try:
        return replace(seen, fixes=find_fixes(ssh, docker.package, docker.version))
    except HostError as error:
        return replace(seen, fixes_unknown=error.brief)


def _has_key(ssh: Ssh) -> bool:
    return ssh.run(["test", "-s", f"{TLS_DIRECTORY}/key.pem"], check=False).rc == 0


def swarm_state(info: Mapping[str, Any]) -> str:
    """Return the engine's swarm state: inactive, pending, active, error or locked.

    :param info: the engine's `/info`.
    """
    swarm = info.get("Swarm") or {}
    state = str(swarm.get("LocalNodeState") or "inactive")
    # After a first failure that it has overcome, an engine reports "error" without a message until it restarts.
    # Source: moby, daemon/cluster/noderunner.go: State.
    return "active" if state == "error" and not swarm.get("Error") else state


def has_tls(ssh: Ssh) -> bool:
    """Return True if Metalswarm started the engine, which then listens with mutual TLS."""
    return ssh.read(paths.STARTED) is not None


def in_swarm(ssh: Ssh, spec: EngineSpec) -> bool:
    """Return True if the host belongs to a swarm. It reads the disk, so the engine may be stopped."""
    folder = swarm_folder(ssh, spec.data_root)
    return ssh.read(f"{folder}/docker-state.json") is not None


def certificate_end(ssh: Ssh) -> str | None:
    """Return the end of the engine's certificate (ISO 8601, UTC). None without one."""
    return _certificate_seen(ssh, *ssh.read_all(f"{TLS_DIRECTORY}/cert.pem", paths.STARTED))[1]


def _certificate_seen(ssh: Ssh, content: bytes | None, started: bytes | None) -> tuple[str | None, str | None]:
    try:
        certificate = x509.load_pem_x509_certificate(content or b"")
    except ValueError:
        return None, None
    fingerprint = certificate.fingerprint(hashes.SHA256()).hex()
    # The engine logs each handshake without a client certificate, so it is asked only if it started with another file.
    if fingerprint.encode() in (started or b""):
        return fingerprint, certificate.not_valid_after_utc.isoformat()
    return fingerprint, first_end(ssh, content, TLS_PORT)


def as_text(content: bytes | None) -> str | None:
    return None if content is None else content.decode("utf-8", "replace")
