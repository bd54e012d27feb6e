"""Steps before a failure, which give its victim the roles whose loss hurts most."""

from bench.failures.sites import TwoSites
from tests.lab.floating import holders
from tests.lab.replicated.site import HOSTS, others
from tests.lab.stack import LabStack
from tests.waiting import wait_for

_ELECTIONS = 12


def arrange(sites: TwoSites, *, address: str, swarm: str = "", consul: str = "") -> None:
    """Make the bound database's host the primary, and move the floating address and the named leaders."""
    if swarm:
        _lead_swarm(sites.stack, swarm)
    if consul:
        _lead_consul(sites.stack, consul)
    sites.await_whole()
    if sites.primary() != (home := sites.home()):
        sites.database(f"ctl switchover --force --candidate {home}")
        sites.await_whole()
    assert sites.primary() == home
    _hold_address(sites.stack, address)


def swarm_leader(stack: LabStack, witness: str = "n1") -> str:
    """Return the leader's name, or nothing during an election."""
    listed = stack.ssh(witness, "timeout 3 docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'", check=False)
    return next((line.split()[0] for line in listed.splitlines() if line.endswith("Leader")), "")


def _lead_swarm(stack: LabStack, host: str) -> None:
    """Swarm has no command for this, so cause elections until the host wins."""
    for _ in range(_ELECTIONS):
        wait_for("the swarm has a leader", lambda: bool(swarm_leader(stack, host)))
        if (leader := swarm_leader(stack, host)) == host:
            return
        _depose(stack, leader, host)
    raise AssertionError(f"{host} has lost {_ELECTIONS} elections")


def _depose(stack: LabStack, leader: str, witness: str) -> None:
    stack.ssh(leader, "systemctl kill --kill-whom=main --signal=STOP docker")
    try:
        wait_for("another manager leads", lambda: swarm_leader(stack, witness) not in ("", leader), seconds=120)
    finally:
        stack.ssh(leader, "systemctl kill --kill-whom=main --signal=CONT docker")
    wait_for(f"{leader} follows", lambda: swarm_leader(stack, leader) not in ("", leader), seconds=120)


def _lead_consul(stack: LabStack, host: str) -> None:
    def server() -> dict[str, str]:
        servers = stack.consul("/v1/operator/raft/configuration")["Servers"]
        return next(server for server in servers if server["Node"] == host)

    if not server()["Leader"]:
        stack.consul(f"/v1/operator/raft/transfer-leader?id={server()['ID']}", method="POST")
        wait_for(f"{host} leads Consul", lambda: bool(server()["Leader"]))


def _hold_address(stack: LabStack, host: str) -> None:
    if holders(stack, *HOSTS) == [host]:
        return
    for other in others(host):
        stack.ssh(other, "systemctl stop metalswarm-floating")
    wait_for(f"{host} holds the address", lambda: holders(stack, *HOSTS) == [host])
    for other in others(host):
        stack.ssh(other, "systemctl start metalswarm-floating")
