"""Renewal of expired Consul certificates. It needs no leader and restarts nothing, so it can precede all other steps.

Certificates that are still valid are renewed by the update of their own member.
"""

import math
from collections.abc import Sequence
from datetime import UTC, datetime

from metalswarm.advice import continue_or_read_log
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulSilent, open_api
from metalswarm.consul.plan import candidates
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.host.connection import connect_quietly
from metalswarm.host.service import observe_unit
from metalswarm.locks import cluster_lock, timeout
from metalswarm.parallel import in_parallel
from metalswarm.pki.authority import Authority, generation_of
from metalswarm.pki.certificates import end_of_certificate
from metalswarm.pki.renewal import CONSUL_DAYS, is_due
from metalswarm.pki.served import first_end, served_end
from metalswarm.settings.spec import ClusterSpec, PowerState
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, wait_until

# An unreachable server may be booting. It is asked again after this time.
_AGAIN_SECONDS = 60.0
_ELECTION_SECONDS = 30.0


class _NextLooks(dict[str, float]):
    """Time of the run's clock before which a server is not asked again, by host."""


def certificate_end(ssh: Ssh) -> str | None:
    """Return the end of the agent's certificate (ISO 8601, UTC). None without one."""
    return first_end(ssh, ssh.read(paths.CERTIFICATE), paths.HTTPS_PORT)


def renew_expired(ctx: Context, cluster: str, host: str = "") -> None:
    """Renew the expired certificates of a cluster's reachable agents, except on hold. Thread-safe.

    The servers are asked once in a run. All clients are asked only if a server's certificate had expired.

    :param host: the host that the caller is about to change; it is always asked.
    :raises HostError, ClusterError: the expired certificate of a server or of `host` could not be replaced.
    :raises PlanRefused: such a certificate was made with another seed.
    """
    spec = ctx.fleet.clusters.get(cluster)
    if spec is None:
        return
    looks = ctx.shared(_NextLooks)

    def unasked() -> list[str]:
        now = ctx.run.clock()
        return [name for name in _in_service(ctx, spec.consul_servers) if looks.get(name, now) <= now]

    if unasked():
        what, deadline = "Consul's certificates are checked", ctx.run.deadline(timeout(ctx, cluster))
        with cluster_lock("certificate", cluster, host=host, deadline=deadline, what=what):
            for name, renewed in _renew_cluster(ctx, spec, unasked()).items():
                looks[name] = ctx.run.clock() + _AGAIN_SECONDS if renewed is None else math.inf
    if host in spec.hosts and _in_service(ctx, [host]):
        _renew(ctx, spec, host)


def _in_service(ctx: Context, names: Sequence[str]) -> list[str]:
    hosts = (ctx.fleet.hosts[name] for name in names if name in ctx.fleet.hosts)
    return [host.name for host in hosts if host.power is PowerState.ON and not (host.hold or host.lost)]


def _renew_cluster(ctx: Context, cluster: ClusterSpec, servers: Sequence[str]) -> dict[str, bool | None]:
    """Return the result of :func:`_renew` for each of these servers."""

    def renew_client(name: str) -> None:
        try:
            _renew(ctx, cluster, name)
        except (HostError, ClusterError, PlanRefused) as error:
            # No other host depends on a client, and its own update fails with this error.
            ctx.run.progress(f"{name}: could not renew its Consul certificate: {error.brief}")

    found = in_parallel(lambda name: _renew(ctx, cluster, name), servers)
    if renewed := [name for name in servers if found[name]]:
        # A client that reloads without a leader may wait 30 s before it registers again.
        _await_election(ctx, renewed[0])
        clients = [name for name in cluster.hosts if name not in cluster.consul_servers]
        in_parallel(renew_client, _in_service(ctx, clients))
    return found


def _renew(ctx: Context, cluster: ClusterSpec, host: str) -> bool | None:
    """Return True if the host's certificate had expired and is renewed. None if the host could not be asked."""
    try:
        ssh = connect_quietly(ctx, host)
        stored = ssh.read(paths.CERTIFICATE) or b""
        if not _has_passed(first_end(ssh, stored, paths.HTTPS_PORT)):
            return False
    except HostError as error:
        ctx.run.progress(f"{host}: could not check its Consul certificate: {error.brief}")
        return None
    ctx.run.progress(f"{host}: renewing its expired Consul certificate")
    if _has_passed(end_of_certificate(stored)):
        pem = stored.decode()
        renewed = _issuer(ctx, cluster, host, pem).renew(pem, days=CONSUL_DAYS)
        ssh.write(paths.CERTIFICATE, renewed, mode=0o644, owner=f"{paths.USER}:{paths.USER}")
    _reload(ctx, ssh)
    return True


def _issuer(ctx: Context, cluster: ClusterSpec, host: str, certificate: str) -> Authority:
    """Return the CA that signed a certificate. During a rotation, other agents may not trust the wanted one yet."""
    seed = ctx.credentials.seeds()
    number = generation_of(seed, cluster.id, certificate, candidates(cluster.identity.ca))
    if number is None:
        raise PlanRefused(
            f"its Consul certificate has expired, and no CA of {cluster.name} has signed it",
            host=host,
            tried=[f"compared {paths.CERTIFICATE} with the CAs derived from metalswarm:seed"],
            next_step="set the seed that the cluster was created with: `pulumi config set --secret metalswarm:seed`",
        )
    return Authority.of(seed, cluster.id, number)


def _reload(ctx: Context, ssh: Ssh) -> None:
    """Reload through systemd, because the API cannot check a token without a leader."""

    def probe() -> bool | Pending:
        end = served_end(ssh, paths.HTTPS_PORT)
        if end is None:
            # A stopped agent reads the file at its start.
            return Pending(f"port {paths.HTTPS_PORT} does not answer") if observe_unit(ssh, paths.UNIT).up else True
        if not _has_passed(end):
            return True
        ssh.run(["systemctl", "reload", "--", paths.UNIT])
        return Pending(f"its certificate expired on {end[:10]}")

    wait_until(
        "Consul uses the new certificate",
        probe,
        deadline=ctx.run.deadline(ctx.fleet.deadlines.consul),
        next_step=continue_or_read_log(paths.UNIT, ssh.access.host),
        soon=False,
        host=ssh.access.host,
    )


def _await_election(ctx: Context, server: str) -> None:
    """Give the servers time to elect a leader, so that a quorum check sees them.

    No leader is no error here: a later step may have to start the other servers.
    """

    def probe() -> bool | Pending:
        try:
            ssh = connect_quietly(ctx, server)
            with open_api(ssh, MemberSpec.of(ctx.fleet, server).keys(ctx), anonymous=True) as api:
                return bool(api.leader()) or Pending("no leader yet", last=False)
        except ConsulSilent as error:
            return Pending(error.brief, last=False)

    wait_until("Consul has a leader", probe, deadline=ctx.run.deadline(_ELECTION_SECONDS), host=server)


def _has_passed(end: str | None) -> bool:
    return is_due(end, datetime.now(UTC), days=0)
