"""State of Consul members, their files, and the Raft servers."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Any

from metalswarm.advice import on_host
from metalswarm.consul import spec as paths
from metalswarm.consul.api import ConsulApi, ConsulRefused, ConsulSilent, open_api
from metalswarm.consul.connect import reachable_hosts
from metalswarm.consul.node_list import is_listed
from metalswarm.consul.plan import Voters
from metalswarm.consul.register import CHECK_SECONDS, SERF_CHECK, SWARM_CHECK, line_key, old_line_key
from metalswarm.consul.renew import certificate_end
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, PlanRefused
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel
from metalswarm.ssh.session import Ssh
from metalswarm.wait import LOOK_SECONDS, Deadline, Pending, Run, wait_until

# Time for a server to store a new entry and to be reported as healthy. Autopilot asks the servers every 2 s.
# After an election, or when a heartbeat is late, it reports healthy servers as unhealthy for a moment.
_HEALTHY_SECONDS = 5.0


def read_voters(api: ConsulApi, run: Run) -> Voters:
    """Read the Raft voters. A server that does not store new entries counts as unhealthy.

    Autopilot alone does not notice a server with a full or read-only disk: it still answers heartbeats, and counts as
    healthy until it misses 250 entries.
    """
    servers = api.autopilot().get("Servers") or []
    newest = max((int(server["LastIndex"]) for server in servers), default=0)
    healthy: set[str] = set()
    deadline = run.deadline(_HEALTHY_SECONDS)
    while True:
        voters = [server for server in servers if server["Voter"]]
        healthy |= {one["Name"] for one in voters if one["Healthy"] and int(one["LastIndex"]) >= newest}
        if deadline.passed or all(one["Name"] in healthy or one["SerfStatus"] != _ALIVE for one in voters):
            break
        run.pause(0.5)
        servers = api.autopilot().get("Servers") or []
    names = frozenset(one["Name"] for one in voters)
    settling = frozenset(one["Name"] for one in servers if not one["Voter"] and one["SerfStatus"] == _ALIVE)
    return Voters(names, names & healthy, settling)


_ALIVE = "alive"


def keep_quorum(api: ConsulApi, servers: int) -> bool:
    """Set autopilot's minimum quorum to the number of wanted servers. Return True if it changed."""
    seen = api.get("operator/autopilot/configuration")
    if seen["MinQuorum"] == servers:
        return False
    return bool(
        api.put("operator/autopilot/configuration", {**seen, "MinQuorum": servers}, cas=str(seen["ModifyIndex"]))
    )


def raft_id(api: ConsulApi, host: str) -> str | None:
    """Return the Raft ID of a server, or None if it is no Raft peer."""
    servers = api.get("operator/raft/configuration")["Servers"]
    return next((server["ID"] for server in servers if server["Node"] == host), None)


# Time limit for asking another host before a bootstrap, in seconds.
_LOOK_SECONDS = 4.0

# Servers that were new with Consul 1.20 or later store Raft data in wal/, all others in raft.db.
_FILES = """
if [ -e "$1/raft/raft.db" ] || [ -e "$1/raft/wal" ]; then echo raft; fi
[ -e "$2" ] && echo config
if [ -e "$2" ] && grep -q '"bootstrap_expect"' "$2"; then echo birth; fi
if systemctl is-active --quiet "$3"; then
  echo active
  [ ! -e "$4" ] || echo "edition $(cat "$4")"
  [ ! -e "$5" ] || echo "secrets $(cat "$5")"
fi
exit 0
"""


# Prints the ID of the process that listens on a port, and its systemd unit.
_LISTENER = """
pid=$(ss -Hltnp "sport = :$1" | sed -n 's/.*pid=\\([0-9]*\\).*/\\1/p' | head -n 1)
[ -z "$pid" ] || echo "$pid $(ps -o unit= -p "$pid")"
"""


@dataclass(frozen=True)
class LocalFiles:
    """Consul files and unit on a host.

    :ivar raft: Raft data of a server exists.
    :ivar birth: the configuration still has the bootstrap settings.
    :ivar active: the agent runs.
    :ivar edition: hash of the files that the running agent was started with; None if it does not run.
    :ivar secrets: hash of the secrets and certificates at the last reload; None without a reload.
    """

    raft: bool
    config: bool
    birth: bool
    active: bool
    edition: str | None
    secrets: str | None = None

    @property
    def formed(self) -> bool:
        """True if the host was a server of an existing cluster. Only then are the bootstrap settings removed."""
        return self.raft and self.config and not self.birth


def observe_files(ssh: Ssh) -> LocalFiles:
    """Read the state of a host's files and unit with one command."""
    loaded = (paths.LOADED_EDITION, paths.LOADED_SECRETS)
    lines = ssh.script(_FILES, paths.DATA, paths.CONFIG, paths.UNIT, *loaded).stdout.split("\n")
    noted = dict(line.split(" ", 1) for line in lines if " " in line)
    return LocalFiles(
        "raft" in lines,
        "config" in lines,
        "birth" in lines,
        "active" in lines,
        noted.get("edition"),
        noted.get("secrets"),
    )


def refuse_foreign(ssh: Ssh, files: LocalFiles) -> None:
    """Refuse to install an agent on a host that already runs a foreign one.

    :raises PlanRefused: the host runs a foreign agent.
    """
    if files.config:
        return
    process, _, unit = ssh.script(_LISTENER, str(paths.SERF_PORT)).stdout.strip().partition(" ")
    if not process:
        return
    stop = f"systemctl disable --now {unit}" if unit.endswith(".service") else f"kill {process}"
    raise PlanRefused(
        "the host runs a Consul agent that Metalswarm did not install",
        host=ssh.access.host,
        seen=f"process {process} ({unit or 'no unit'}) listens on port {paths.SERF_PORT}",
        next_step=f"run {on_host(ssh.access.host, stop)}, which stops that agent",
    )


def observe_others(ctx: Context, spec: MemberSpec) -> dict[str, bool | None]:
    """Ask other hosts if the cluster exists already. None for those that do not answer in time.

    If only one server is wanted, every host of the cluster is asked, because there is no other server.
    """
    cluster = ctx.fleet.clusters.get(spec.cluster)
    names = list(spec.servers)
    if len(names) == 1 and cluster is not None:
        names = list(cluster.hosts)
    names = reachable_hosts(ctx, names, without=spec.host)
    return in_parallel(lambda name: _formed(ctx, spec, name), names, limit=8)


def _formed(ctx: Context, spec: MemberSpec, host: str) -> bool | None:
    try:
        ssh = connect(ctx, host, _LOOK_SECONDS, is_quiet=True)
        files = observe_files(ssh)
        if files.formed or not files.active:
            return files.formed
        with open_api(ssh, spec.keys(ctx), anonymous=True) as api:
            return bool(api.leader())
    except HostError, ClusterError:
        return None


@dataclass(frozen=True)
class MemberStatus:
    """Status of one host, from its own agent.

    :ivar active: the agent runs.
    :ivar serf: `passing` or `critical` in the catalogue; None if it is not listed.
    :ivar leader: address of the Raft leader; empty if there is none.
    :ivar voter: None for a client, or if no agent answers.
    :ivar server: mode of the running agent; None if unknown.
    :ivar registered: the swarm node's service is in the catalogue.
    :ivar swarm: `passing` if the host's port for the swarm's gossip is open, else `critical`.
    :ivar listed: the host has an entry in the node list.
    :ivar version: of the agent; empty if it does not answer.
    :ivar not_after: end of the certificate on the host, ISO 8601, UTC; None if it was not read.
    """

    host: str
    active: bool
    serf: str | None = None
    leader: str = ""
    voter: bool | None = None
    server: bool | None = None
    registered: bool = False
    swarm: str = "critical"
    listed: bool = False
    version: str = ""
    not_after: str | None = None


def observe_member(ctx: Context, spec: MemberSpec) -> MemberStatus:
    """Read the status from the host's own agent. A stopped agent gives a status, not an error.

    :raises HostError: the host cannot be reached.
    """
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(LOOK_SECONDS))
    files = observe_files(ssh)
    not_after = certificate_end(ssh)
    if not files.active:
        return MemberStatus(spec.host, active=False, not_after=not_after)
    try:
        with open_api(ssh, spec.keys(ctx)) as api:
            return replace(see_member(api, spec), not_after=not_after)
    except ConsulSilent, ConsulRefused:
        return MemberStatus(spec.host, active=True, not_after=not_after)


def node_checks(api: ConsulApi, host: str) -> dict[str, str]:
    """Return the states of a host's checks by their IDs: `passing`, `warning` or `critical`.

    Any check may be missing for a moment: the agent registers that of its service, and the leader that of the gossip.
    """
    return {str(check["CheckID"]): str(check["Status"]) for check in api.get(f"health/node/{host}") or []}


def publish_service(api: ConsulApi) -> None:
    """Let a new agent write its service and its check to the catalogue now. It would first wait for a random time.

    Every change of a service ends with that, also one without effect. Source: Consul, agent/agent_endpoint.go.
    """
    api.put(f"agent/service/maintenance/{paths.SWARM_SERVICE}", enable="false")


def is_swarm_port_open(ssh: Ssh) -> bool:
    """Return True if the host listens on the port that Consul checks."""
    return bool(ssh.run(["ss", "-Hltn", f"sport = :{paths.SWARM_GOSSIP_PORT}"]).stdout.strip())


def _is_voter(api: ConsulApi, host: str) -> bool:
    return any(server["Name"] == host and server["Voter"] for server in api.autopilot().get("Servers") or [])


def see_member(api: ConsulApi, spec: MemberSpec) -> MemberStatus:
    """Return the status of the spec's host, as any agent of the cluster reports it.

    :raises ConsulSilent: no answer, or no leader.
    """
    checks = node_checks(api, spec.host)
    services = (api.get(f"catalog/node-services/{spec.host}") or {}).get("Services") or []
    own = api.get("agent/self") if api.host == spec.host else {}
    return MemberStatus(
        host=spec.host,
        active=True,
        serf=checks.get(SERF_CHECK),
        leader=api.leader(),
        voter=_is_voter(api, spec.host) if spec.server else None,
        server=(own.get("Config") or {}).get("Server"),
        registered=any(service["ID"] == paths.SWARM_SERVICE for service in services),
        swarm=checks.get(SWARM_CHECK, "critical"),
        listed=is_listed(api, spec),
        version=str((own.get("Config") or {}).get("Version", "")),
    )


@dataclass(frozen=True)
class CatalogMember:
    """Node of the catalogue.

    :ivar alive: gossip sees the node.
    :ivar voter: server with a vote.
    :ivar healthy: server that stores new entries; True for clients.
    :ivar leader: the Raft leader.
    :ivar registered: the node has the swarm node's service.
    :ivar swarm_passing: the host is alive, and the service's check passes.
    :ivar listed: the host has an entry in the node list.
    :ivar version: of its agent.
    """

    host: str
    address: str
    alive: bool
    voter: bool
    leader: bool
    registered: bool
    swarm_passing: bool
    listed: bool
    healthy: bool = True
    version: str = ""


def read_catalog(api: ConsulApi, run: Run) -> dict[str, CatalogMember]:
    """Return all nodes of the datacenter by name. The number of requests does not depend on the number of nodes."""
    voters = read_voters(api, run)
    leaders = {server["Name"] for server in api.autopilot().get("Servers") or [] if server["Leader"]}
    serf = {
        check["Node"]: check["Status"] == "passing"
        for state in ("passing", "warning", "critical")
        for check in api.get(f"health/state/{state}") or []
        if check["CheckID"] == SERF_CHECK
    }
    services = {row["Node"]["Node"]: row["Checks"] for row in api.get(f"health/service/{paths.SWARM_SERVICE}") or []}
    listed = set(api.get(f"kv/{paths.NODE_PREFIX}/", keys="") or [])
    members = {}
    for node in api.get("catalog/nodes") or []:
        name, address = node["Node"], node["Address"]
        members[name] = CatalogMember(
            host=name,
            address=address,
            alive=serf.get(name, False),
            voter=name in voters.all,
            healthy=name not in voters.all - voters.healthy,
            leader=name in leaders,
            registered=name in services,
            swarm_passing=serf.get(name, False) and name in services and _all_pass(services[name]),
            listed=not listed.isdisjoint((line_key(address), old_line_key(address))),
            version=str((node.get("Meta") or {}).get("consul-version", "")),
        )
    return members


def read_settled_catalog(api: ConsulApi, ready: Collection[str], *, deadline: Deadline) -> dict[str, CatalogMember]:
    """Return :func:`read_catalog`, but let agents repeat a failing check that contradicts the swarm.

    The result of a check can be older than the host's join or restart.

    :param ready: hosts that the swarm reports as ready.
    :param deadline: latest end of the wait. Then, or if Consul stops answering, the last answer counts.
    """
    members: dict[str, CatalogMember] = {}

    def probe() -> dict[str, CatalogMember] | Pending:
        nonlocal members
        members = read_catalog(api, deadline.run)
        doubted = [name for name, member in members.items() if name in ready and not member.swarm_passing]
        return Pending(f"it fails on {', '.join(doubted)}", last=members) if doubted else members

    try:
        # The last probe is up to a second before the deadline, and a result needs time to reach the servers.
        return wait_until("Consul has checked the swarm nodes", probe, deadline=deadline.within(CHECK_SECONDS + 2))
    except ConsulSilent, HostError:
        if not members:
            raise
        return members


def _all_pass(checks: list[dict[str, Any]]) -> bool:
    return all(check["Status"] == "passing" for check in checks)
