"""Search for a reachable manager of a swarm that has a leader."""

from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace

from metalswarm.advice import quorum_lost
from metalswarm.context import Context
from metalswarm.docker.api import NOT_INSTALLED, DockerApi, EngineSilent
from metalswarm.errors import Cancelled, ClusterError, HostError, HostFault, MetalError
from metalswarm.host.connection import connect
from metalswarm.model.node import Role
from metalswarm.settings.access import Access
from metalswarm.settings.spec import HostFacts
from metalswarm.ssh.host_key import same_key
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.addresses import observe_move
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.spec import SILENT, NodeSpec, NodeStatus
from metalswarm.swarm.state import Local, View, observe_local, observe_view
from metalswarm.wait import LOOK_SECONDS, Pending, wait_until

Managers = Callable[[], AbstractContextManager[DockerApi]]
"""Opens the API of a manager that answers."""

# A healthy manager answers at once. One that did not is skipped for _SILENT_SECONDS. One that refused within
# _QUICK_SECONDS costs no time, so it is asked again.
_QUICK_SECONDS = 2.0
_CONNECT_SECONDS = 8.0
_CALL_SECONDS = 10.0
_SILENT_SECONDS = 20.0


class _LastManager(dict[str, str]):
    """The wanted manager that has answered last in this run, by cluster. A dead manager then delays only one search."""


class ReachableManagers:
    """Search for a manager that answers. Use one object for one operation in one thread.

    :param cluster: its wanted managers are tried first, then its other hosts.
    :param host: the host that the operation changes; tried last.
    :param access: SSH access of that host; None leaves it out.
    :param peers: more hosts from the inventory, tried after those of the cluster.
    :ivar seen: why no manager has answered.
    """

    def __init__(
        self, ctx: Context, cluster: str, *, host: str = "", access: Access | None = None, peers: tuple[str, ...] = ()
    ) -> None:
        self._ctx = ctx
        self._cluster = cluster
        self._host = host
        self._access = access
        self._spec = spec = ctx.fleet.clusters.get(cluster)
        names = dict.fromkeys((*(spec.hosts if spec else ()), *peers))
        self._names = [name for name in names if name != host]
        self._wanted = {*(spec.managers if spec else ())} - {host}
        self._has_found = False
        self._silent: dict[str, float] = {}
        self._failures: dict[str, str] = {}
        self.seen = "no host was asked yet"
        self._recovery = quorum_lost(spec.name if spec else cluster)
        self._login_cures: dict[str, str] = {}

    @property
    def next_step(self) -> str:
        """Advice if no manager answers. One that only refuses the login needs no recovery."""
        return next((cure for name, cure in self._login_cures.items() if name in self._wanted), self._recovery)

    @property
    def names(self) -> tuple[str, ...]:
        """Other hosts that may be managers."""
        return tuple(self._names)

    @property
    def all_lack_docker(self) -> bool:
        """True if every host has answered that it has no Docker, as before the first update."""
        return bool(self._names) and all(self._failures.get(name, "").endswith(NOT_INSTALLED) for name in self._names)

    def learn(self, *hosts: str, addresses: tuple[str, ...] = ()) -> None:
        """Add possible managers, as host names or as `ip:port` addresses."""
        spec = self._spec
        known = {(spec.access_of(facts) if spec else facts.access).address: name for name, facts in self._inventory()}
        ips = (one.rpartition(":")[0].strip("[]") for one in addresses)
        found = [*hosts, *(known[ip] for ip in ips if ip in known)]
        self._names += [name for name in dict.fromkeys(found) if name not in self._names and name != self._host]

    @contextmanager
    def open(self, swarm: str | None, *, briefly: Collection[str] = ()) -> Iterator[tuple[DockerApi, View] | None]:
        """Yield the API and node list of a manager, or None if none answers. Then :attr:`seen` has the reasons.

        :param swarm: required swarm ID; None accepts any swarm.
        :param briefly: ask only these hosts, with a short timeout. A late engine is not skipped afterwards.
        """
        answers: list[str] = []
        last = self._ctx.shared(_LastManager)
        if not self._has_found:
            self._names.sort(key=lambda name: name != last.get(self._cluster))
        for name in self._order():
            access = self._access if name == self._host else self._access_of(name)
            if access is None or (briefly and name not in briefly):
                continue
            begun = self._ctx.run.clock()
            self._login_cures.pop(name, None)
            with ExitStack() as stack:
                try:
                    ssh = self._connect(access)
                    api = stack.enter_context(DockerApi(ssh, timeout=_QUICK_SECONDS if briefly else _CALL_SECONDS))
                    view = self._view(ssh, api, swarm)
                except Cancelled:
                    raise
                except MetalError as error:
                    self._note_failure(name, error)
                    answers.append(self._failures[name])
                    is_expected = briefly and isinstance(error, EngineSilent)
                    if (now := self._ctx.run.clock()) - begun > _QUICK_SECONDS and not is_expected:
                        self._silent[name] = now + _SILENT_SECONDS
                    continue
                if isinstance(view, str):
                    answers.append(f"{name}: {view}")
                    continue
                # Ask this host first next time, because its connection works.
                self._names.sort(key=name.__ne__)
                self._has_found = True
                if name in self._wanted:
                    last[self._cluster] = name
                yield api, view
                return
        # For hosts that were skipped, report their last failure.
        skipped = [self._failures[name] for name in self._skipped() if self._failures[name] not in answers]
        self.seen = "; ".join([*answers, *skipped]) or "no known host can be a manager"
        yield None

    def locals_of(self, hosts: tuple[str, ...]) -> Iterator[tuple[str, Local]]:
        """Yield the swarm state of each host's own engine. Skip hosts that do not answer."""
        for name in hosts:
            try:
                ssh = connect(self._ctx, name, _CONNECT_SECONDS, is_quiet=True)
                with DockerApi(ssh, timeout=_CALL_SECONDS) as api:
                    local = observe_local(ssh, api)
            except Cancelled:
                raise
            except MetalError:
                continue
            yield name, local

    def _note_failure(self, name: str, error: MetalError) -> None:
        self._failures[name] = f"{name}: {error.seen or error.what}"
        if isinstance(error, HostError) and error.fault is HostFault.AUTH and error.next_step:
            self._login_cures[name] = error.next_step

    def _connect(self, access: Access) -> Ssh:
        """Connect to a host, and refuse another key than the pinned one before anything is sent.

        The connection does not ask for that key, because the installation of the host's next system may share it.
        """
        deadline = self._ctx.run.deadline(_CONNECT_SECONDS).look(_CONNECT_SECONDS)
        ssh = self._ctx.ssh.connect(access, deadline=deadline)
        if access.host_key or self._ctx.fleet.facts(access.host) is None:
            return ssh
        pinned = self._ctx.access(access.host).host_key
        if pinned is None or same_key(pinned, ssh.host_key):
            return ssh
        if pinned.split()[0] != ssh.host_key.split()[0]:  # a host may have keys of several types
            return self._ctx.ssh.connect(replace(access, host_key=pinned), deadline=deadline)
        raise HostError("its SSH host key has changed", fault=HostFault.HOST_KEY, host=access.host)

    def _view(self, ssh: Ssh, api: DockerApi, swarm: str | None) -> View | str:
        local = observe_local(ssh, api, confirm_manager=False)
        if local.state is not LocalState.ACTIVE:
            return f"its engine is {local.state}"
        if swarm is not None and local.swarm != swarm:
            return f"is in another swarm ({local.swarm})"
        if local.role is Role.MANAGER:
            view = observe_view(api, local.settings)
            own = view.node(local.node)
            # A manager gets a worker's certificate only after the leader has noted its demotion.
            is_demoted = own is None or own.wanted_role != Role.MANAGER
            if not is_demoted or observe_local(ssh, api).role is Role.MANAGER:
                return view if any(node.leader for node in view.nodes) else "knows no leader"
        self.learn(addresses=local.managers)
        return "is a worker"

    def _order(self) -> Iterator[str]:
        """Yield the hosts to ask, including hosts found meanwhile. Skip hosts that did not answer a moment ago."""
        asked: set[str] = set()
        now = self._ctx.run.clock()
        while True:
            left = [name for name in (*self._names, self._host) if name and name not in asked]
            if not left:
                return
            if self._ctx.slots.holds(left[0]):
                # An engine that restarts accepts a request, and answers it only when it is back.
                left.sort(key=lambda name: name not in self._wanted or self._ctx.slots.holds(name))
            asked.add(left[0])
            facts = self._ctx.fleet.facts(left[0])
            gone = self._ctx.fencing.known(left[0]) is not None
            if gone or (facts and (facts.hold or facts.lost)) or self._silent.get(left[0], 0) > now:
                continue
            yield left[0]

    def _skipped(self) -> list[str]:
        now = self._ctx.run.clock()
        return [name for name, until in self._silent.items() if until > now]

    def _access_of(self, name: str) -> Access | None:
        facts = self._ctx.fleet.facts(name)
        return facts.access if facts else None

    def _inventory(self) -> Iterator[tuple[str, HostFacts]]:
        yield from self._ctx.fleet.hosts.items()
        yield from self._ctx.fleet.unmanaged.items()


@contextmanager
def open_manager(ctx: Context, cluster: str) -> Iterator[tuple[DockerApi, View]]:
    """Yield the API and node list of the first manager of a cluster that answers, without waiting.

    :raises ClusterError: no manager answers; has the answer of each host.
    """
    managers = ReachableManagers(ctx, cluster)
    with managers.open(None) as found:
        if found is None and managers.all_lack_docker:
            raise ClusterError(
                f"{cluster} has no swarm yet",
                seen=managers.seen,
                next_step="run `pulumi up --refresh`, which installs Docker",
            )
        if found is None:
            raise ClusterError(
                f"no manager of {cluster} answers",
                seen=managers.seen,
                next_step=managers.next_step,
            )
        yield found


def observe_node(ctx: Context, spec: NodeSpec) -> NodeStatus:
    """Return the node's status from its own engine and from the managers.

    :raises HostError: no SSH connection to the host.
    """
    ssh = ctx.ssh.connect(spec.access, deadline=ctx.run.deadline(LOOK_SECONDS))
    try:
        with DockerApi(ssh, timeout=10) as api:
            local = observe_local(ssh, api)
            moved = observe_move(ssh, api, spec)
    except EngineSilent:
        # The next update looks at the node again, after it has started the engine.
        return NodeStatus(SILENT, None, None, None)
    if local.state is LocalState.INACTIVE:
        return NodeStatus(local.state.value, None, None, None)
    managers = ReachableManagers(ctx, spec.cluster, host=spec.host, access=spec.access, peers=spec.peers)
    managers.learn(addresses=local.managers)
    with managers.open(local.swarm) as found:
        view = found[1] if found else None
    node = view.node(local.node) if view else None
    if view is None or node is None:
        gone = view is not None
        return NodeStatus(local.state.value, local.node, local.swarm, local.role, moved=moved, removed=gone)
    return NodeStatus(
        local=local.state.value,
        node=local.node,
        swarm=local.swarm,
        # From the managers, because an engine learns of its new role later.
        role=node.role,
        state=node.state,
        availability=node.availability,
        labels=node.labels,
        reachable=node.reachable if node.role is Role.MANAGER else None,
        leader=node.leader,
        moved=moved,
        differences=view.settings.differences(spec.swarm) if view.settings else (),
    )


def any_manager(ctx: Context, cluster: str) -> Managers:
    """Return a function that opens a manager. Managers may restart in this run, so it waits for one.

    :raises ClusterError: none answers within the deadline `swarm`.
    """
    managers = ReachableManagers(ctx, cluster)

    @contextmanager
    def opened() -> Iterator[DockerApi]:
        with ExitStack() as stack:

            def probe() -> DockerApi | Pending:
                found = stack.enter_context(managers.open(None))
                return found[0] if found else Pending(managers.seen)

            yield wait_until(
                f"a manager of {cluster} answers",
                probe,
                deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm),
                next_step=managers.next_step,
            )

    return opened
