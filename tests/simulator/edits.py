"""The steps of a history that only edit the project's files."""

import copy
from typing import Any

from tests.simulator.hosts import DATA, Host
from tests.simulator.simulation import Simulation

WEB = "node.labels.tier == web"


class EditSteps:
    """Steps of :class:`tests.simulator.steps.Operator`."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation, self.world = simulation, simulation.world
        self._names = {"a": "shop", "b": "blog" if "blog" in simulation.stacks else "shop"}
        self._documents = dict(simulation.stacks)
        self._note_good()

    def _db(self, stack: str) -> dict[str, Any]:
        return self._documents[self._names[stack]]["services"]["db"]

    def _volumes(self, stack: str) -> list[str]:
        name = self._names[stack]
        return [one.get("name", f"{name}_{key}") for key, one in self._documents[name]["volumes"].items()]

    def _host(self, name: str) -> Host:
        hosts = self.world.hosts
        if not name.startswith("@"):
            return hosts.get(name) or hosts["n1"]
        volume = self._volumes(name[1:])[0]
        return max(
            hosts.values(), key=lambda host: (host.rows(volume).bit_length(), DATA in host.volumes.get(volume, ()))
        )

    def _own(self, host: str) -> dict[str, Any]:
        return self.simulation.fleet["hosts"].setdefault(self._host(host).name, {})

    def _pool_of(self, host: Host) -> dict[str, Any] | None:
        return next((pool for pool in self.simulation.fleet["pools"].values() if host.name in pool["hosts"]), None)

    def _is_worker(self, host: Host) -> bool:
        fleet = self.simulation.fleet
        is_promoted = host.name in fleet["clusters"]["blue"]["managers"]  # by `heal`
        return not is_promoted and self._pool_of(host) not in (None, fleet["pools"]["core"])

    # Edits of Compose files

    def place(self, stack: str, where: str) -> None:
        fixed = {"web": [WEB], "any": [], "manager": ["node.role == manager"]}
        host = self._host(where).name
        self._db(stack)["deploy"]["placement"]["constraints"] = fixed.get(where, [f"node.hostname == {host}"])

    def avoid(self, stack: str) -> None:
        self._db(stack)["deploy"]["placement"]["constraints"] = [f"node.hostname != {self._host(f'@{stack}').name}"]

    def replicas(self, stack: str, count: str) -> None:
        """Several replicas ask for a volume on each of their hosts."""
        deploy = self._db(stack)["deploy"]
        deploy["replicas"] = int(count)
        if int(count) > 1:
            deploy.setdefault("labels", {})["metalswarm.stays-with"] = ""

    def image(self, stack: str) -> None:
        self._db(stack)["image"] = f"db:{int(self._db(stack)['image'][3:]) + 1}"

    def unasked(self, stack: str) -> None:
        """Let a release go on without the image, which is otherwise asked for its volumes."""
        self._db(stack)["deploy"].setdefault("labels", {})["metalswarm.disposable"] = "true"

    def start_first(self, stack: str) -> None:
        self._db(stack)["deploy"]["update_config"] = {"order": "start-first"}

    def nfs(self, stack: str) -> None:
        self._documents[self._names[stack]]["volumes"]["data"] = {"driver_opts": {"type": "nfs", "device": ":/shop"}}

    def disposable(self, stack: str) -> None:
        self._documents[self._names[stack]]["volumes"]["data"] = {"labels": {"metalswarm.disposable": "true"}}

    def remove_stack(self, stack: str) -> None:
        self.simulation.stacks.pop(self._names[stack], None)

    def add_stack(self, stack: str) -> None:
        self.simulation.stacks[self._names[stack]] = self._documents[self._names[stack]]

    def keep_names(self, stack: str) -> None:
        volumes = self._documents[self._names[stack]]["volumes"]
        volumes.update({key: {"name": name} for key, name in zip(volumes, self._volumes(stack), strict=True)})

    def rename_stack(self, stack: str) -> None:
        old, before = self._names[stack], self._volumes(stack)
        self._names = {key: f"{name}x" if name == old else name for key, name in self._names.items()}
        self._documents[f"{old}x"] = self._documents.pop(old)
        if self.simulation.stacks.pop(old, None):
            self.add_stack(stack)
        self._note_renamed(before, self._volumes(stack))

    def rename_volume(self, stack: str) -> None:
        document, mount, before = (
            self._documents[self._names[stack]],
            self._db(stack)["volumes"][0],
            self._volumes(stack),
        )
        document["volumes"] = {
            f"{key}x" if key == mount["source"] else key: one for key, one in document["volumes"].items()
        }
        mount["source"] += "x"
        self._note_renamed(before, self._volumes(stack))

    def _note_renamed(self, before: list[str], after: list[str]) -> None:
        ledger = self.world.ledger
        for old, new in zip(before, after, strict=True):
            if old != new and (ledger.owed[old] or old in ledger.had_data):
                ledger.had_data.add(new)

    # Edits of the stack file and the inventory

    def label(self, host: str) -> None:
        own = self._own(host)
        own["labels"] = {"tier": "web" if own.get("labels") == {"tier": "other"} else "other"}

    def availability(self, host: str, value: str) -> None:
        """Move a worker to the pool with this availability."""
        found, pools = self._host(host), self.simulation.fleet["pools"]
        if self._is_worker(found):
            self._pool_of(found)["hosts"].remove(found.name)
            pool = {"cluster": "blue", "hosts": [], "generation": 1, "labels": {"tier": "web"}, "availability": value}
            pools.setdefault("web" if value == "active" else value, pool)["hosts"].append(found.name)

    def remove(self, host: str) -> None:
        found = self._host(host)
        if self._is_worker(found):
            self._pool_of(found)["hosts"].remove(found.name)
            self.simulation.fleet["hosts"].pop(found.name, None)
            self._replace_keeper(found.name)

    def backups(self, *keepers: str) -> None:
        """Name the keepers, or `none`. Without any, Metalswarm chooses them."""
        volumes = "none" if keepers == ("none",) else {"to": [*keepers]}
        self.simulation.fleet["clusters"]["blue"]["backup"] = {"volumes": volumes} if keepers else {}

    def _replace_keeper(self, old: str) -> None:
        cluster = self.simulation.fleet["clusters"]["blue"]
        volumes = cluster.get("backup", {}).get("volumes", {})
        if volumes != "none" and old in (keepers := volumes.get("to", ())):
            left = [name for name in dict.fromkeys((*keepers, *self.world.hosts)) if self._pool_of(self._host(name))]
            self.backups(*left[:2]) if left[1:] else self.backups("none")

    def add(self) -> None:
        for host in self.world.hosts.values():
            if not self._pool_of(host):
                self._add(host)
                return

    def _add(self, host: Host) -> None:
        self.simulation.fleet["pools"]["web"]["hosts"].append(host.name)
        self.simulation.inventory["hosts"][host.name].pop("lost", None)
        if host.system > 1:
            self._own(host.name)["generation"] = host.system

    def reinstall(self, host: str) -> None:
        found = self._host(host)
        if self._pool_of(found) and [found.name] != self.simulation.fleet["clusters"]["blue"]["managers"]:
            self._own(host)["generation"] = max(found.system, self._own(host).get("generation", 1)) + 1

    def patch(self, pool: str) -> None:
        found = self.simulation.fleet["pools"][pool]
        found["upgrade"] = f"p{int(found.get('upgrade', 'p0')[1:]) + 1}"

    def reboot(self, pool: str) -> None:
        found = self.simulation.fleet["pools"][pool]
        found["reboot"] = f"r{int(found.get('reboot', 'r0')[1:]) + 1}"

    def daemon(self) -> None:
        """Change daemon.json, so that all engines restart."""
        found = self.simulation.fleet.setdefault("docker", {}).setdefault("daemon", {})
        found["mtu"] = found.get("mtu", 1400) + 1

    def force(self, host: str) -> None:
        self._own(host)["on_stuck"] = "force"

    def hold(self, host: str, evict: str = "") -> None:
        if self._pool_of(self._host(host)):
            self._own(host).update({"hold": "repair", **({"evict": True} if evict else {})})

    def unhold(self) -> None:
        for own in self.simulation.fleet["hosts"].values():
            for key in ("hold", "evict", "fence"):
                own.pop(key, None)

    def bring_back(self, host: str) -> None:
        """Undo the edits that have taken a host out of service."""
        self.simulation.inventory["hosts"][host].pop("lost", None)
        for key in ("hold", "evict", "fence"):
            self._own(host).pop(key, None)
        if not self._pool_of(self._host(host)):
            self._add(self._host(host))

    def abandon(self, host: str, stack: str) -> None:
        limits, name = self.simulation.fleet["limits"], self._host(host).name
        limits["abandon"] = sorted({*limits.get("abandon", ()), *(f"{name}/{one}" for one in self._volumes(stack))})

    def revert(self) -> None:
        """Go back to the files of the last update that succeeded."""
        simulation = self.simulation
        simulation.fleet, simulation.stacks, self._documents, self._names = copy.deepcopy(self._good)
        pools = simulation.fleet["pools"].values()
        for name in (name for pool in pools for name in pool["hosts"]):
            simulation.inventory["hosts"][name].pop("lost", None)

    def _note_good(self) -> None:
        self._good = copy.deepcopy((self.simulation.fleet, self.simulation.stacks, self._documents, self._names))
        self._deployed, self._good_keepers = self._good[1], self.simulation.keepers()

    def forget(self, *keys: str) -> None:
        """Remove these keys of `limits`; default: all."""
        limits = self.simulation.fleet["limits"]
        for key in keys or [*limits]:
            limits.pop(key, None)
