"""Virtual servers of the benchmark: bare ones at its start, and members of a cluster after each step."""

import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Protocol

from bench.ansible.steps import MANAGERS, Cluster
from lab.api import Lab
from lab.bmc.client import PowerAct
from lab.host import LabHost, run_script
from lab.mirror import ensure_packages
from lab.process import put_link
from lab.spec import CHECKOUT, LabError, LabSpec
from metalswarm.wait import Pending, Run, wait_until
from tests.lab.fleets import reinstall
from tests.waiting import wait_for

SPEC = LabSpec(
    name="benans",
    subnet=IPv4Network("10.43.0.0/24"),
    bmc_base=IPv4Address("127.0.43.0"),
    directory=CHECKOUT / ".metalswarm" / "bench-ansible",
)

# Debian's installer and its cloud images bring Python and its module for apt. The virtual hosts are smaller.
_PYTHON = """\
set -e
export DEBIAN_FRONTEND=noninteractive
apt-get -qq update
apt-get -qq install --yes --no-install-recommends python3-apt >/dev/null
apt-get clean
rm -rf /var/lib/apt/lists/*
touch --date yesterday /var/lib/apt/lists
"""


class BareHosts:
    """Hosts with Debian, SSH and Python, without Docker Engine and Consul. Their disks can be reset in seconds."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        spec = lab.spec
        packages = ensure_packages(spec.cache, spec.system, Run(), more=("python3-apt", "python3-docker"))
        put_link(spec.directory / "mirror" / "www" / spec.system, packages)
        # All together would take longer than a script may.
        self._on_all(self._install, at_once=2)

    def reset(self) -> None:
        """Start all hosts with the bare system."""
        self._on_all(self._restart, at_once=len(self.lab.hosts))

    def _on_all(self, act: Callable[[LabHost], None], *, at_once: int) -> None:
        with ThreadPoolExecutor(at_once) as threads:
            list(threads.map(act, self.lab.hosts))

    def _install(self, host: LabHost) -> None:
        reinstall(self.lab, host.name)
        run_script(self.lab.spec, host.spec, _PYTHON)
        host.power(PowerAct.SOFT)
        wait_for(f"{host.name} is off", lambda: not host.power_is_on())
        machine = host.spec.machine_directory
        (machine / "disk" / "upper").rename(machine / "bare")
        (machine / "disk" / "below").symlink_to(machine / "bare")

    def _restart(self, host: LabHost) -> None:
        host.kill()
        for part in ("upper", "work", "docker", "containerd"):
            folder = host.spec.machine_directory / "disk" / part
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
        host.power(PowerAct.ON)
        host.wait_for_ssh()


class Members(Protocol):
    """Access to a cluster's managers, with the certificates of the tool that made it."""

    def nodes(self, manager: str) -> list[dict[str, Any]]:
        """Ask a manager for the swarm's nodes, through its TLS port."""

    def consul_members(self) -> list[dict[str, Any]]:
        """List the members that a Consul server knows."""


_ALIVE = 1
"""Status of a Consul member."""
# An engine writes its process number when it starts.
_LOADED_SETTINGS = "test /run/docker.pid -nt /etc/docker/daemon.json && cat /etc/docker/daemon.json"


def check(lab: Lab, cluster: Cluster, members: Members) -> None:
    """Wait until the swarm, Consul's members and the settings of all engines are as wanted."""

    def probe() -> bool | Pending:
        return next((Pending(difference) for difference in _differences(lab, cluster, members)), True)

    wait_until(
        "the cluster is as wanted",
        probe,
        # A new leader shows the state of a node when the node has reported to it.
        deadline=Run().deadline(30),
        fail=lambda late, seen: LabError(late, seen=seen),
        interval=0.5,
    )


def _differences(lab: Lab, cluster: Cluster, members: Members) -> Iterator[str]:
    labels = cluster.node_labels()
    wanted = {host: ("manager" if host in MANAGERS else "worker", "ready", "active", labels[host]) for host in labels}
    for manager in MANAGERS:
        found = {
            node["Description"]["Hostname"]: (
                node["Spec"]["Role"],
                node["Status"]["State"],
                node["Spec"]["Availability"],
                # Metalswarm has a label of its own.
                {key: value for key, value in node["Spec"]["Labels"].items() if not key.startswith("metalswarm.")},
            )
            for node in members.nodes(manager)
        }
        if found != wanted:
            yield f"the swarm has, says {manager}: {found}"
    alive = {each["Name"]: each["Tags"]["role"] for each in members.consul_members() if each["Status"] == _ALIVE}
    if alive != {host: "consul" if host in MANAGERS else "node" for host in labels}:
        yield f"Consul has: {alive}"
    for host in cluster.hosts:
        daemon = json.loads(run_script(lab.spec, lab.spec.machine(host), _LOADED_SETTINGS))
        if daemon["log-opts"] != {"max-size": cluster.log_size}:
            yield f"the engine of {host} has: {daemon}"
