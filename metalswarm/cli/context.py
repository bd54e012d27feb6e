"""`metalswarm context CLUSTER` creates a Docker context, so that `docker --context CLUSTER node ls` works."""

import getpass
import hashlib
import json
import os
import re
import socket
import ssl
import tempfile
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

import httpx
import typer

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run
from metalswarm.docker.config import tls_context
from metalswarm.errors import InputError, MetalError
from metalswarm.features.firewall.spec import PORTAINER_PORT
from metalswarm.features.floating.spec import candidates
from metalswarm.logs.logged_http import LoggedClient
from metalswarm.parallel import in_parallel
from metalswarm.paths import path_exists
from metalswarm.pki.authority import Authority, trusted
from metalswarm.pki.certificates import client_certificate
from metalswarm.pki.expiry import EXPIRED, expiries_of, renewal
from metalswarm.portainer.console import console_url
from metalswarm.project.stack import Stack, named_cluster, open_context, open_stack
from metalswarm.settings.access import with_port
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.spec import ClusterSpec, Fleet, HostSpec
from metalswarm.stackengine.spec import WEB_PAGE, WEB_PORT
lazy from metalswarm.features.closed_ports.workstation import admit_workstation

_DAYS = 365
_ASK_SECONDS = 4.0
_OURS = "metalswarm"
TLS_FILES = ("ca.pem", "cert.pem", "key.pem")


app = typer.Typer()


@app.command()
def context(
    cluster: Annotated[str, typer.Argument(help="Name of the cluster.")],
    name: Annotated[str | None, typer.Option(help="Name of the context; default: the cluster's name.")] = None,
    show: Annotated[bool, typer.Option("--print", help="Print the context's metadata and write nothing.")] = False,
    certs: Annotated[
        Path | None, typer.Option(help="Write ca.pem, cert.pem and key.pem here instead of a context.")
    ] = None,
    days: Annotated[int, typer.Option(min=1, max=3650, help="How long the client certificate is valid.")] = _DAYS,
    force: Annotated[bool, typer.Option("--force", help="Replace a context of another stack or program.")] = False,
    stack: StackName = None,
) -> None:
    """Create a Docker context with a client certificate for the cluster's floating address or a manager."""
    fleet, credentials = open_stack(stack)
    spec = named_cluster(fleet, cluster)
    command = f"metalswarm context {cluster}" + (f" --name {_checked_name(name)}" if name else "")
    name = name or cluster
    meta_folder, tls_folder = store_paths(_docker_config(), name)
    if not (force or show or certs):
        _refuse_foreign(meta_folder / "meta.json", name, fleet.owner, cluster)
    authority = Authority.of(credentials.seeds(), spec.id, spec.identity.ca)
    _admit(fleet, credentials, spec, stack)
    endpoint, answered = _endpoint(fleet, spec, authority)
    if floating := next((one for one in candidates(fleet, spec.id).values() if one.api), None):
        at = with_port(floating.address, floating.api)
        if why := _silence(at, authority):
            again = f"run `metalswarm status`. When the address works, run `{command}` again"
            typer.echo(f"warning: the floating address {at} is not used: {why}\n  next: {again}", err=True)
        else:
            endpoint, answered = f"tcp://{at}", True
    if not answered:
        first, port = next(fleet.hosts[name] for name in spec.managers if not fleet.hosts[name].hold), spec.swarm.port
        uses = f"the first one: {endpoint}"
        if first.access.ssh_address or first.access.outer:
            # The engine's certificate has the loopback address, but not the SSH address. A firewall or NAT may
            # also close the port of a host that has a private network.
            endpoint = f"tcp://127.0.0.1:{port}"
            uses = f"a forwarded port\n  next: run `metalswarm ssh --forward {port} {first.name}` in another shell"
        typer.echo(f"warning: no manager of {cluster} answers; the context uses {uses}", err=True)
    meta = context_meta(name, endpoint, fleet.owner, cluster)
    if show:
        typer.echo(json.dumps(meta, indent=2))
        return
    user = f"{getpass.getuser()} of {fleet.owner}"
    # Includes the next CA, so that the context works with all managers during a CA rotation.
    bundle = trusted(credentials.seeds(), spec.id, spec.identity.ca)
    tls = dict(zip(TLS_FILES, (bundle, *client_certificate(authority, user, days)), strict=True))
    if certs is not None:
        write_private(certs, tls)
        typer.echo(docker_line(endpoint, certs) + " node ls")
        return
    # The metadata comes last, because Docker lists a context as soon as they exist.
    write_private(tls_folder, tls)
    write_private(meta_folder, {"meta.json": json.dumps(meta)})
    typer.echo(f"docker --context {name} node ls")
    for line in other_access(fleet, spec, credentials, accepts_connections, stack=stack or ""):
        typer.echo(line, err=True)


def other_access(
    fleet: Fleet,
    cluster: ClusterSpec,
    credentials: Credentials,
    accepts: Callable[[str, int], bool] = lambda *_: True,
    *,
    stack: str = "",
) -> list[str]:
    """Tell how to reach the cluster's Consul and its container manager.

    :param accepts: returns True if an address accepts connections on a port.
    :param stack: the value of `--stack`, which the printed command needs too.
    """
    option = f" --stack {stack}" if stack else ""
    lines = [f'Consul: eval "$(metalswarm consul{option} {cluster.name})"']
    if portainer := cluster.manager.portainer:
        password = credentials.command("secret", portainer.password)
        lines.append(f"Portainer: {console_url(fleet, cluster)}; user admin, password: {password}")
    if hosts := [fleet.hosts[name].access for name in cluster.container_managers if not fleet.hosts[name].hold]:
        if cluster.private_network:
            forward = f"`metalswarm ssh{option} --forward {WEB_PORT} {hosts[0].host}`"
            page = f"http://127.0.0.1:{WEB_PORT}{WEB_PAGE} while {forward} runs"
        else:
            living = next((host.address for host in hosts if accepts(host.address, WEB_PORT)), None)
            page = f"http://{with_port(living, WEB_PORT)}{WEB_PAGE}" if living else "none of its managers answers"
        lines.append(f"StackEngine: {page}; its key: {credentials.command('manager', cluster.manager.key)}")
    return lines


def accepts_connections(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), _ASK_SECONDS).close()
    except OSError:
        return False
    return True


def context_meta(name: str, endpoint: str, owner: str, cluster: str = "") -> dict[str, Any]:
    """Return the metadata that Docker stores for a context. They contain no secret.

    :param cluster: its name, if the context has another.
    Source: docker/cli, cli/context/store: meta.json.
    """
    return {
        "Name": name,
        "Metadata": {"Description": f"swarm {cluster or name} of {owner}", _OURS: owner},
        "Endpoints": {"docker": {"Host": endpoint, "SkipTLSVerify": False}},
    }


def store_paths(config: Path, name: str) -> tuple[Path, Path]:
    """Return the folders of a context, for meta.json and for the TLS files.

    :param config: Docker's configuration folder, ~/.docker.
    """
    digest = hashlib.sha256(name.encode()).hexdigest()
    return config / "contexts" / "meta" / digest, config / "contexts" / "tls" / digest / "docker"


def docker_line(endpoint: str, certs: Path) -> str:
    """Return a docker command line that needs no context."""
    files = " ".join(
        f"--tls{kind}={certs / file}" for kind, file in zip(("cacert", "cert", "key"), TLS_FILES, strict=True)
    )
    return f"docker -H {endpoint} --tlsverify {files}"


def write_private(folder: Path, files: Mapping[str, str]) -> None:
    """Write each file atomically with mode 0600. A new folder gets mode 0700."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, content in files.items():
        # mkstemp makes the file with mode 0600.
        handle, path = tempfile.mkstemp(prefix=f".{name}-", dir=folder)
        try:
            with os.fdopen(handle, "w") as file:
                file.write(content)
            os.replace(path, folder / name)
        except BaseException:
            Path(path).unlink(missing_ok=True)
            raise


def _admit(fleet: Fleet, credentials: Credentials, cluster: ClusterSpec, stack: str | None) -> None:
    """Have the hosts with an API or a console admit this machine, if they drop its packets."""
    ports = dict.fromkeys(cluster.container_managers, WEB_PORT) | dict.fromkeys(cluster.managers, cluster.swarm.port)
    if portainer := cluster.manager.portainer:
        ports.setdefault(portainer.host, PORTAINER_PORT)
    asked = [name for name in ports if not fleet.hosts[name].hold]
    silent = in_parallel(lambda name: _times_out(fleet.hosts[name].access.own_address, ports[name]), asked)
    if hosts := [name for name in asked if silent[name]]:
        with open_context(fleet, credentials, begin_run(), Stack(stack)) as ctx:
            admit_workstation(ctx, hosts)


def _times_out(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), timeout=_ASK_SECONDS).close()
    except OSError as error:
        return isinstance(error, TimeoutError)
    return False


def _endpoint(fleet: Fleet, cluster: ClusterSpec, authority: Authority) -> tuple[str, bool]:
    """Return the first manager that answers on the swarm's port and True, or the first manager and False.

    :raises MetalError: none answers, and the certificate of at least one has expired.
    """
    tls = tls_context(authority, with_certificate=True)
    managers = [fleet.hosts[name] for name in cluster.managers if not fleet.hosts[name].hold]
    if not managers:
        first = cluster.managers[0]
        raise MetalError(
            f"every manager of {cluster.name} is on hold",
            seen=f"{first}: {fleet.hosts[first].hold}",
            next_step=f"remove `hosts.{first}.hold` from the inventory",
        )
    expired: list[HostSpec] = []
    with LoggedClient(verify=tls, timeout=_ASK_SECONDS, trust_env=False) as http:
        for host in managers:
            at = with_port(host.access.own_address, cluster.swarm.port)
            try:
                with http.stream("GET", f"https://{at}/_ping") as answer:
                    if answer.status_code == httpx.codes.OK:
                        _warn_of_expiry(host, answer, expired)
                        return f"tcp://{at}", True
            except httpx.TransportError as error:
                if EXPIRED in str(error):
                    expired.append(host)
    if expired:
        raise _expired(expired)
    return f"tcp://{with_port(managers[0].access.own_address, cluster.swarm.port)}", False


def _silence(at: str, authority: Authority) -> str:
    """Return why the API does not answer at an address and port; empty if it does."""
    tls = tls_context(authority, with_certificate=True)
    try:
        with LoggedClient(verify=tls, timeout=_ASK_SECONDS, trust_env=False) as http:
            http.get(f"https://{at}/_ping").raise_for_status()
    except httpx.HTTPError as error:
        return str(error) or type(error).__name__
    return ""


def _warn_of_expiry(host: HostSpec, answer: httpx.Response, skipped: list[HostSpec]) -> None:
    """Warn of the certificate of the chosen manager, and of managers that were skipped for an expired one."""
    if skipped:
        typer.echo(f"warning: {_expired(skipped)}", err=True)
    certificate = answer.extensions["network_stream"].get_extra_info("ssl_object").getpeercert()
    end = datetime.fromtimestamp(ssl.cert_time_to_seconds(certificate["notAfter"]), UTC)
    for expiry in expiries_of(host, datetime.now(UTC), engine=end.isoformat()):
        if finding := expiry.finding:
            typer.echo(f"warning: {host.name}: {finding.text}\n  next: {finding.cure}", err=True)


def _expired(managers: list[HostSpec]) -> MetalError:
    return MetalError(
        f"the certificate of Docker Engine has expired on {', '.join(host.name for host in managers)}",
        next_step=str(renewal(managers[0], "engine")),
    )


def _checked_name(name: str) -> str:
    """Source: docker/cli, cli/context/store: ValidateContextName."""
    if name == "default" or not re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9_.+-]+", name):
        allowed = "two or more letters, digits and inner `_.+-`, but not `default`"
        raise InputError([f"--name = {name}: is not a name for a Docker context; allowed: {allowed}"])
    return name


def _refuse_foreign(path: Path, name: str, owner: str, cluster: str) -> None:
    """Refuse to replace the context of another program or stack, whose users would then work on this cluster."""
    if not path_exists(path):
        return
    try:
        found = json.loads(path.read_text())
    except ValueError:
        found = {}
    if (creator := (found.get("Metadata") or {}).get(_OURS)) == owner:
        return
    whose = f"belongs to the stack {creator}" if creator else "this command did not create it"
    free = f"{owner.rpartition('/')[2]}-{cluster}"
    free = f"{owner.replace('/', '-')}-{cluster}" if free == name else free
    named = "" if name == cluster else f" --name {name}"
    raise MetalError(
        f"the Docker context {name!r} exists, and {whose}",
        seen=str(path),
        next_step=f"`metalswarm context {cluster} --name {free}` creates another context for {owner}. "
        f"`metalswarm context {cluster}{named} --force` replaces the existing one",
    )


def _docker_config() -> Path:
    return Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
