"""The steps of a history. Each is a line like `replicas a 2` or `up refresh kill=7`, and fits any situation.

Stacks are called `a` and `b`, also after a rename. `@a` is the host that has the data of `a` at that moment.
"""

from __future__ import annotations

import copy
import re
from functools import cache, partial
from typing import Any

import yaml

from metalswarm.actions import Action, Verb
from metalswarm.cli import volume_backups
from metalswarm.volumes.observe import UNASKED_LABEL
from tests.lab.advice import advice_of, parts_of
from tests.simulator import backups, docker, invariants, releases
from tests.simulator.engine import Outcome
from tests.simulator.hosts import DATA, MIB, Host
from tests.simulator.ledger import Command
from tests.simulator.simulation import Simulation, database
from tests.simulator.site import SiteSteps, check_applied
from tests.simulator.swarm import replicas_of

WEB = "node.labels.tier == web"
_EDITS = re.compile(r"`(limits\.\w+: [^`]*)`")


@cache
def _started(shape: str) -> Simulation:
    simulation = Simulation(*{"large": (3, 2), "managers": (3, 0)}.get(shape, (1, 3)))
    simulation.stacks["shop"] = database() if shape == "managers" else database(WEB)
    if shape == "managers":
        del simulation.inventory["hosts"]["n4"]
    elif shape != "small":
        blog = simulation.stacks["blog"] = database()
        blog["volumes"]["files"] = {}
        blog["services"]["db"]["volumes"].append({"type": "volume", "source": "files", "target": "/files"})
        blog["services"]["web"] = {"image": "web:1", "deploy": {"replicas": 2}}
        blog["services"]["agent"] = {"image": "agent:1", "deploy": {"mode": "global"}}
    with simulation.running():
        outcome = simulation.up()
        assert outcome.ok, "\n".join(simulation.world.trace)
    simulation.world.trace.clear()
    return simulation


def started(shape: str = "small") -> Simulation:
    """Return a cluster after its first update.

    :param shape: `small` has manager n1, workers n2 to n4, and stack shop. `mixed` adds stack blog, with two volumes
        and two services without data. `large` has both stacks, managers n1 to n3, and workers n4 and n5. `managers`
        has stack shop on n1 to n3, and no other host.
    """
    return _started(shape).copy()


class Operator(SiteSteps):
    """A person with a running simulation. Each public method but :meth:`do` is a step.

    :ivar outcome: of the last update.
    :ivar drifted: something has happened that only a refresh can find.
    """

    def __init__(self, simulation: Simulation) -> None:
        self.simulation, self.world = simulation, simulation.world
        self.outcome = Outcome()
        self.drifted = False
        self._names = {"a": "shop", "b": "blog" if "blog" in simulation.stacks else "shop"}
        self._documents = dict(simulation.stacks)
        self._note_good()
        self._tried = self._deployed
        self._backup = self.world.swarm.back_up()
        self._advice = ""
        self._rewound, self._forgotten = set[str](), set[str]()

    def do(self, step: str) -> None:
        """Take a step, and let the world come to rest."""
        self.world.trace.append(step)
        for name, facts in self.simulation.inventory["hosts"].items():
            if self.world.hosts[name].files:
                facts.pop("blank", None)
        name, *words = step.split()
        getattr(self, name.replace("-", "_"))(*words)
        self.world.changed()
        self.world.clock.settle()
        self.world.write()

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
        self._db(stack)["deploy"]["replicas"] = int(count)

    def image(self, stack: str) -> None:
        self._db(stack)["image"] = f"db:{int(self._db(stack)['image'][3:]) + 1}"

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
        self.simulation.fleet["clusters"]["blue"]["backup"] = {"volumes": {"to": [*keepers]}}

    def _replace_keeper(self, old: str) -> None:
        cluster = self.simulation.fleet["clusters"]["blue"]
        if old in (keepers := cluster.get("backup", {}).get("volumes", {}).get("to", ())):
            left = [name for name in dict.fromkeys((*keepers, *self.world.hosts)) if self._pool_of(self._host(name))]
            self.backups(*left[:2]) if left[1:] else cluster.pop("backup")

    def add(self) -> None:
        for host in self.world.hosts.values():
            if not self._pool_of(host):
                self.simulation.fleet["pools"]["web"]["hosts"].append(host.name)
                self.simulation.inventory["hosts"][host.name].pop("lost", None)
                if host.system > 1:
                    self._own(host.name)["generation"] = host.system
                return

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

    def stateless(self, host: str) -> None:
        """Deploy the stack `front`, whose one task runs on this host and may run on any."""
        placement = {"constraints": [f"node.hostname == {self._host(host).name}"]}
        api = {"image": "api:1", "deploy": {"replicas": 1, "placement": placement}}
        self.simulation.stacks["front"] = {"services": {"api": api}}
        self.up()
        placement["constraints"] = []
        self.up()

    def force(self, host: str) -> None:
        self._own(host)["on_stuck"] = "force"

    def hold(self, host: str, evict: str = "") -> None:
        if self._pool_of(self._host(host)):
            self._own(host).update({"hold": "repair", **({"evict": True} if evict else {})})

    def unhold(self) -> None:
        for own in self.simulation.fleet["hosts"].values():
            for key in ("hold", "evict", "fence"):
                own.pop(key, None)

    def lose(self, host: str) -> None:
        found = self._host(host)
        if self._is_worker(found):
            self.die(found.name)
            self.remove(found.name)
            self.simulation.inventory["hosts"][found.name]["lost"] = True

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
        self._deployed = self._good[1]

    def forget(self) -> None:
        self.simulation.fleet["limits"].clear()

    # What happens beside the product

    def _disturb(self) -> None:
        self.drifted = True
        if self.world.ledger.command:
            self.world.ledger.command.disturbed = True
        self.world.changed()

    def off(self, host: str) -> None:
        self.world.log(f"{self._host(host).name} loses its power")
        self.world.power_off(self._host(host))
        self._disturb()

    def die(self, host: str) -> None:
        self._host(host).unplugged = True
        self.off(host)

    def cut(self, host: str) -> None:
        self.world.log(f"{self._host(host).name} loses its network")
        self._host(host).cut = True
        self._disturb()

    def flap(self, host: str) -> None:
        """Cut a host off for long enough that the swarm replaces its tasks. A running update may see it return."""
        self._host(host).cut_until = self.world.clock.alarm(40)
        self.cut(host)

    def reconnect(self) -> None:
        """End all partitions. Unlike `repair`, this switches no host on."""
        for host in self.world.hosts.values():
            host.cut = False
        self._disturb()

    def repair(self) -> None:
        """Bring all hosts and the registry back, end their faults, and make room on all disks."""
        self.world.registry = True
        for host in self.world.hosts.values():
            host.cut, host.unplugged, host.capacity = False, False, Host.capacity
            host.faults.clear()
            if host.system and not host.power:
                self.world.boot(host)
        self._disturb()

    def fill(self, host: str) -> None:
        """Fill the disk of a host; with `others`, of all hosts without data."""
        hosts = [one for one in self.world.hosts.values() if not any(DATA in each for each in one.volumes.values())]
        for one in hosts if host == "others" else [self._host(host)]:
            one.capacity -= max(0, one.free - 10 * MIB)

    def timers(self) -> None:
        """Let each host back up its volumes."""
        for host in self.world.hosts.values():
            self.world.clock.spend(1)
            backups.save(self.world, host, sorted(host.volumes))

    def registry_fails(self) -> None:
        self.world.registry = False

    def fail(self, fault: str, host: str) -> None:
        """Give a host one of :attr:`Host.faults`."""
        self._host(host).faults.add(fault)

    def by_hand(self, stack: str) -> None:
        """Run `docker stack deploy` with the file of the last update that succeeded."""
        if self.world.swarm.leader and (document := self._deployed.get(self._names[stack])):
            docker.deploy_stack(self.world.swarm, self._names[stack], document)
            self._disturb()

    def delete_volume(self, stack: str) -> None:
        """Run `docker volume rm`, which refuses a volume in use."""
        host, volume, ledger = self._host(f"@{stack}"), self._volumes(stack)[0], self.world.ledger
        rows = host.rows(volume)
        if host.running and not docker.answer(self.world, host, "DELETE", f"/volumes/{volume}", {}, None).is_error:
            if rows & ledger.owed[volume]:
                ledger.had_data.add(volume)
            ledger.give_up(volume, rows & ~ledger.stored(volume))
            ledger.erased[host.name, volume] = rows
            self.drifted = True

    def back_up(self) -> None:
        if self.world.swarm.leader:
            self._backup = self.world.swarm.back_up()

    def restore(self, by_hand: str = "") -> None:
        """Bring back the swarm of the last backup; with `by-hand`, by Docker's own procedure."""

        def wanted() -> set[str]:
            specs = (entry["Spec"] for entry in self.world.swarm.services.values())
            return {spec["Name"] for spec in specs if replicas_of(spec) != 0}

        before = wanted()
        self.world.swarm.restore(self._backup)
        self._rewound |= wanted() - before
        # `metalswarm restore` ends with this label. Here the swarm may have no leader to take the request.
        unasked = sorted(name for name, facts in self.simulation.inventory["hosts"].items() if not facts.get("blank"))
        if not by_hand:
            self.world.swarm.spec["Labels"][UNASKED_LABEL] = " ".join(unasked)
        self._disturb()

    def lose_state(self) -> None:
        self.simulation.engine.state, self._tried = {}, {}
        self._forgotten = {entry["Spec"]["Name"] for entry in self.world.swarm.services.values()}

    def workstation(self) -> None:
        self.simulation.change_workstation()

    def release(self, version: str) -> None:
        """Make the cluster look as if an earlier release had built it."""
        releases.go_back(self.simulation, version)
        self.back_up()

    # Commands

    def up(self, *options: str) -> None:
        """Options: `refresh`, and faults at a boundary, like `kill=3`, `interrupt=3`, `die=3:@a` or `cut=3:n2`."""
        faults, refresh = {}, "refresh" in options
        for kind, _, rest in (option.partition("=") for option in options if "=" in option):
            at, _, host = rest.partition(":")
            stops = {"kill": self.world.kill, "interrupt": self.simulation.interrupt}
            faults[int(at)] = stops.get(kind) or partial(getattr(self, kind), host)
        drifted, self.drifted, incoming = self.drifted, False, invariants.incoming(self.simulation)
        if refresh and self.simulation.engine.state:
            self._rewound, self._forgotten = set(), set()
        self.world.ledger.unknown = self._rewound | (
            self._forgotten - {*invariants.services_of(self.simulation.stacks)}
        )
        outcome = self.outcome = self.simulation.up(refresh=refresh, faults=faults)
        self._advice = advice_of(str(outcome.errors[0])) if outcome.errors else ""
        invariants.check_errors(self.simulation, outcome)
        if outcome.errors and not (outcome.stopped or self.drifted):
            invariants.check_remains(self.simulation, incoming)
        if "update DockerStacks blue" in outcome.operations or outcome.ok or outcome.stopped:
            self._tried = {} if outcome.stopped else copy.deepcopy(self.simulation.stacks)
        invariants.check_departed(self.simulation, outcome)
        if outcome.ok:
            self._note_good()
            if not self.drifted and (refresh or not drifted):
                invariants.check_success(self.simulation, outcome)
        self.drifted |= drifted and not (refresh and outcome.ok)

    def status(self) -> None:
        found = self.simulation.status()
        self.world.log(f"status: {'good' if found.good else found.next_step}")
        check_applied(self.world, found, self._tried)
        invariants.check_status(self.simulation, found, self._tried)
        self._advice = "" if found.good else found.next_step

    def ls(self) -> None:
        invariants.check_listing(self.simulation, self.simulation.list_volumes())

    def prune(self) -> None:
        self.simulation.prune()

    def heal(self, host: str = "", word: str = "") -> None:
        """Replace a host, if it is dead or on hold. The operator vouches for an unplugged one, unless `unseen`."""
        if not host:
            self.simulation.heal()
        elif not self._host(host).reachable or self.simulation.fleet["hosts"].get(host, {}).get("hold"):
            self.simulation.heal(self._host(host).name, powered_off=self._host(host).unplugged and word != "unseen")

    def volume_backup(self) -> None:
        self.world.clock.spend(1)
        self.simulation.run(volume_backups.backup, Command())

    def volume_restore(self, stack: str, kill: str = "0") -> None:
        volumes, ledger = self._volumes(stack), self.world.ledger
        before = {name: ledger.stored(name) & ledger.owed[name] for name in volumes}
        command = Command(actions=[Action(Verb.OUTAGE, "blue", "*_db")], restores=volumes)
        self.simulation.run(partial(volume_backups.restore, volumes, "latest"), command, int(kill))
        self.drifted |= bool(int(kill))
        for name in (name for name in volumes if before[name] & ~ledger.stored(name)):
            ledger.report("a restore does not keep what it replaces", name)

    def follow(self, choice: str = "0") -> None:
        """Follow the advice of the last error, or else of `status`, and run `pulumi up`.

        :param choice: 0 takes the cure, a higher number one of the sentences that give up data.
        """
        if not self._advice:
            self.status()
        advice, options = self._advice, []
        self.world.log(f"following: {advice}")
        choices = [edits for sentence in advice.split(". ") if (edits := _EDITS.findall(sentence))]
        parts = parts_of(advice)
        if choices and int(choice):
            parts = [("set", edit, "the stack file") for edit in choices[(int(choice) - 1) % len(choices)]]
        for part in parts:
            if len(part) == 3:
                self._edit(*part)
            elif part[0] == "pulumi up --refresh":
                options = ["refresh"]
        if advice:
            self.up(*options)

    def _edit(self, verb: str, setting: str, file: str) -> None:
        path, _, value = setting.partition(": ")
        *folders, key = path.split(".")
        place = self.simulation.fleet if file == "the stack file" else self.simulation.inventory
        for name in folders:
            place = place.setdefault(name, {})
        if verb == "remove":
            place.pop(key, None)
        elif value:
            place[key] = yaml.safe_load(value)
        if key == "lost" and verb == "set":
            self.die(folders[-1])
