"""The Ansible playbook in `playbook/`, for the cluster of the benchmark."""

import json
import ssl
import time
from pathlib import Path
from typing import Any

import httpx
import yaml

from bench.ansible.install import Ansible
from bench.ansible.steps import MANAGERS, Cluster, Step
from lab.api import Lab
from lab.host import run_script
from tests.lab.stack import fleet_document

_PLAYBOOK = Path(__file__).parent / "playbook"
_LONGEST = 900.0
_MEMBERS = (
    "curl --silent --fail --cacert /etc/consul.d/ca.pem --cert /etc/consul.d/node.pem"
    " https://localhost:8501/v1/agent/members"
)


class Theirs:
    """Inventory and certificates of one round."""

    name = "Ansible"

    def __init__(self, lab: Lab, folder: Path, ansible: Ansible) -> None:
        self._lab, self._folder, self._ansible = lab, folder, ansible
        self._applied: tuple[str, ...] = ()
        (folder / "tls").mkdir(parents=True, mode=0o700)

    def load(self, cluster: Cluster) -> None:
        """Load Ansible into memory with a check of the playbook, which contacts no host."""
        self._want(cluster)
        self._play("site.yml", "--syntax-check")

    def apply(self, cluster: Cluster, step: Step | None = None) -> float:
        """Run the playbook that a change of the settings needs, and return its seconds."""
        gone = [host for host in self._applied if host not in cluster.hosts]
        seconds = self._play("remove.yml", "-e", f"gone={','.join(gone)}") if gone else 0.0
        self._want(cluster)
        if not gone:
            seconds = self._play("site.yml")
        self._applied = cluster.hosts
        return seconds

    def check_mitogen(self) -> None:
        """Fail unless a host runs the modules through Mitogen."""
        self._play("mitogen.yml")

    def nodes(self, manager: str) -> list[dict[str, Any]]:
        """Ask a manager for the swarm's nodes, through its TLS port."""
        tls = ssl.create_default_context(cafile=self._folder / "tls" / "ca.pem")
        tls.load_cert_chain(self._folder / "tls" / f"{manager}.pem")
        with httpx.Client(verify=tls, timeout=30) as client:
            answer = client.get(f"https://{self._lab.spec.machine(manager).address}:2376/nodes")
        answer.raise_for_status()
        nodes: list[dict[str, Any]] = answer.json()
        return nodes

    def consul_members(self) -> list[dict[str, Any]]:
        """List the members that a Consul server knows."""
        answer = run_script(self._lab.spec, self._lab.spec.machine(MANAGERS[0]), _MEMBERS)
        members: list[dict[str, Any]] = json.loads(answer)
        return members

    def _play(self, playbook: str, *options: str) -> float:
        variables = {
            "ANSIBLE_CONFIG": str(_PLAYBOOK / "ansible.cfg"),
            "ANSIBLE_STRATEGY_PLUGINS": str(self._ansible.strategies),
        }
        inventory = str(self._folder / "inventory.yml")
        began = time.monotonic()
        done = self._ansible.play(
            _PLAYBOOK / playbook, "-i", inventory, *options, variables=variables, timeout=_LONGEST
        )
        seconds = time.monotonic() - began
        assert done.returncode == 0, f"{playbook}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return seconds

    def _want(self, cluster: Cluster) -> None:
        """Write the inventory, with what the stack file has for `pulumi up`."""
        fleet, labels = fleet_document(self._lab), cluster.node_labels()

        def group(hosts: tuple[str, ...]) -> dict[str, Any]:
            addresses = {host: str(self._lab.spec.machine(host).address) for host in hosts}
            return {"hosts": {host: {"ansible_host": addresses[host], "node_labels": labels[host]} for host in hosts}}

        variables = {
            "ansible_user": "root",
            "ansible_ssh_private_key_file": str(self._lab.ssh_key),
            "tls_folder": str(self._folder / "tls"),
            "address_pool": fleet["clusters"]["blue"]["swarm"]["address_pool"],
            "consul_url": fleet["consul"]["url"],
            "docker_version": fleet["docker"]["version"],
            "docker_daemon": {**fleet["docker"]["daemon"], "log-opts": {"max-size": cluster.log_size}},
        }
        children = {"managers": group(MANAGERS), "workers": group(cluster.workers)}
        inventory = {"all": {"vars": variables, "children": children}}
        (self._folder / "inventory.yml").write_text(yaml.safe_dump(inventory))
