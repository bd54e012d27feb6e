"""Initializing, joining and leaving a swarm through a host's engine."""

from collections.abc import Callable, Mapping, Sequence

from metalswarm.advice import restart_docker
from metalswarm.docker.api import DockerApi, EngineRefused, EngineSilent
from metalswarm.errors import ClusterError
from metalswarm.model.node import Role
from metalswarm.settings.access import every_address, with_port
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.plan import LocalState
from metalswarm.swarm.spec import NodeSpec
from metalswarm.swarm.state import Local, View, observe_local
from metalswarm.wait import Deadline, Pending, wait_until

# Control and gossip ports, tested with TCP. UDP ports do not answer, so they cannot be tested.
_CONTROL, _GOSSIP = 2377, 7946
_DIAL_SECONDS = 3
_TIMED_OUT = 124

_DIAL = """
for port in "$@"; do
  (
    rc=0
    timeout "$SECONDS_EACH" bash -c 'exec 3<>"/dev/tcp/$0/$1"' "${port%/*}" "${port#*/}" 2>/dev/null || rc=$?
    echo "$port $rc"
  ) &
done
wait
"""


def closed_ports(ssh: Ssh, managers: Sequence[str]) -> tuple[str, ...]:
    """Test the managers' ports from this host. Return the closed ones with their failure, sorted.

    :param managers: control addresses of the managers, `ip:port`.
    Source: Docker's manual, "Getting started with swarm mode", open protocols and ports between the hosts.
    """
    addresses = sorted({manager.rpartition(":")[0].strip("[]") for manager in managers})
    targets = [f"{address}/{port}" for address in addresses for port in (_CONTROL, _GOSSIP)]
    if not targets:
        return ()
    script = _DIAL.replace("$SECONDS_EACH", str(_DIAL_SECONDS))
    done = ssh.script(script, *targets, timeout=_DIAL_SECONDS * 5)
    answers = dict(line.split() for line in done.stdout.splitlines())
    return tuple(_describe(target, int(answers[target])) for target in targets if answers[target] != "0")


def _describe(target: str, status: int) -> str:
    address, _, port = target.partition("/")
    return f"{with_port(address, int(port))}/tcp {'does not answer' if status == _TIMED_OUT else 'is refused'}"


def control_listen(spec: NodeSpec) -> str:
    """Return the listen address for the swarm's control connections. The port accepts only mutual TLS."""
    return f"{every_address(spec.access.address)}:{_CONTROL}"


def initialise(api: DockerApi, spec: NodeSpec, advertise: str, labels: Mapping[str, str]) -> None:
    """Initialize a swarm. Address pool, subnet size and data port cannot be changed later."""
    api.swarm_init(
        {
            "ListenAddr": control_listen(spec),
            "AdvertiseAddr": advertise,
            "DataPathAddr": advertise,
            "DataPathPort": spec.swarm.data_path_port,
            "DefaultAddrPool": [spec.swarm.address_pool],
            "SubnetSize": spec.swarm.subnet_size,
            "Availability": "active",
            "Spec": {"Labels": dict(labels)},
        }
    )


def join(
    api: DockerApi, spec: NodeSpec, manager: DockerApi, view: View, advertise: str, *, lasting: Sequence[str] = ()
) -> None:
    """Request to join the swarm as a drained node, with a current token from a manager.

    :param manager: manager of the swarm; `view` is its current node list.
    :param lasting: hosts that stay managers, in order of preference.
    """
    tokens = manager.swarm()["JoinTokens"]
    try:
        api.swarm_join(
            {
                "ListenAddr": control_listen(spec),
                "AdvertiseAddr": advertise,
                "DataPathAddr": advertise,
                "RemoteAddrs": join_addresses(view, lasting),
                "JoinToken": tokens["Manager" if spec.role is Role.MANAGER else "Worker"],
                # Drained until the node has its labels, because placement depends on them.
                "Availability": "drain",
            }
        )
    except EngineRefused as error:
        # After a reported timeout the engine keeps trying to join.
        if "timeout was reached" not in (error.seen or "").lower():
            raise


def join_addresses(view: View, lasting: Sequence[str]) -> list[str]:
    """Return the addresses of reachable managers, with the `lasting` hosts first.

    An engine uses only the first address. Until its next restart it also uses this address for each later promotion.
    Source: moby, daemon/cluster/swarm.go; swarmkit, node/node.go.
    """
    place = {node.id: at for at, name in enumerate(lasting) for node in view.incarnations_of(name)}
    reachable = [node for node in view.nodes if node.reachable]
    return [node.raft for node in sorted(reachable, key=lambda node: place.get(node.id, len(lasting)))]


def leave(ssh: Ssh, api: DockerApi, *, deadline: Deadline) -> None:
    """Leave the swarm by force, and wait until the engine confirms it."""
    api.swarm_leave(force=True)
    gone = LocalState.INACTIVE
    await_local(ssh, api, "has left", lambda local: gone if local.state is gone else None, deadline=deadline)


def await_local(
    ssh: Ssh,
    api: DockerApi,
    what: str,
    answer: Callable[[Local], str | None],
    *,
    deadline: Deadline,
    managers: Sequence[str] = (),
) -> str:
    """Wait until `answer` returns a value for the engine's swarm state, and return that value.

    :param managers: control addresses that the engine needs; an error lists their closed ports.
    """

    def probe() -> str | Pending:
        local = observe_local(ssh, api)
        return answer(local) or Pending(" ".join(filter(None, (local.state, local.role, local.error))))

    host = ssh.access.host

    def fail(late: str, seen: str) -> ClusterError:
        closed = closed_ports(ssh, managers)
        return ClusterError(
            late,
            tried=[f"connect from here: {port}" for port in closed],
            seen=seen,
            next_step=f"run `metalswarm doctor {host}`, which names the firewall and how to open these ports"
            if closed
            else restart_docker(host),
        )

    return wait_until(
        what,
        probe,
        deadline=deadline,
        fail=fail,
        host=host,
        passing=(EngineSilent,),
    )
