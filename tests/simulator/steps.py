"""The steps of a history. Each is a line like `replicas a 2` or `up refresh kill=7`, and fits any situation.

Stacks are called `a` and `b`, also after a rename. `@a` is the host that has the data of `a` at that moment.
"""

import copy
import re
from functools import cache, partial

import yaml

from metalswarm.actions import Action, Verb
from metalswarm.cli import volume_backups
from metalswarm.errors import SettingsError
from metalswarm.volumes.records.observe import UNASKED_LABEL
from tests.lab.advice import advice_of, parts_of
from tests.simulator import backups, docker, invariants, recovery, releases
from tests.simulator.consents import Consents
from tests.simulator.edits import WEB, EditSteps
from tests.simulator.engine import Outcome
from tests.simulator.hosts import DATA, MIB, Host
from tests.simulator.ledger import Command
from tests.simulator.replicated import ReplicatedSteps
from tests.simulator.simulation import Simulation, database
from tests.simulator.site import SiteSteps, check_applied
from tests.simulator.swarm import replicas_of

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


class Operator(EditSteps, ReplicatedSteps, SiteSteps):
    """A person with a running simulation. Each public method but :meth:`do` is a step.

    :ivar outcome: of the last update.
    :ivar advice: the `next:` of the last update or `status`; empty if that has succeeded.
    :ivar drifted: something has happened that only a refresh can find.
    """

    def __init__(self, simulation: Simulation) -> None:
        super().__init__(simulation)
        self.outcome = Outcome()
        self.drifted = False
        self._tried, self._released = self._deployed, dict(self._deployed)
        self._backup = self.world.swarm.back_up()
        self.advice = ""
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

    def lose(self, host: str) -> None:
        found = self._host(host)
        if self._is_worker(found):
            self.die(found.name)
            self.remove(found.name)
            self.simulation.inventory["hosts"][found.name]["lost"] = True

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
        host, volume = self._host(f"@{stack}"), self._volumes(stack)[0]
        rows = host.rows(volume)
        if host.running and not docker.answer(self.world, host, "DELETE", f"/volumes/{volume}", {}, None).is_error:
            self.world.ledger.note_deletion(host, volume, rows)
            self.drifted = True

    def prune_volume(self, stack: str) -> None:
        """Stop the containers of a volume, and delete it before Swarm has replaced them."""
        host, volume = self._host(f"@{stack}"), self._volumes(stack)[0]
        for container in [*host.containers.values()]:
            if volume in container.mounts:
                self.world.stop(host, container)
        self.delete_volume(stack)
        self._disturb()

    def remove_node(self, node: str) -> None:
        """Run `docker node rm --force`."""
        self.world.swarm.remove_node(self.world.swarm.nodes[node])
        self._disturb()

    def remove_service(self, name: str) -> None:
        """Run `docker service rm`."""
        self.world.swarm.remove_service(self.world.swarm.service(name)["ID"])
        self._disturb()

    def back_up(self) -> None:
        if self.world.swarm.leader:
            self._backup = self.world.swarm.back_up()

    def restore(self, by_hand: str = "") -> None:
        """Bring back the swarm of the last backup; with `by-hand`, by Docker's own procedure."""

        def wanted() -> set[tuple[str, str | None]]:
            """Return each service that should run, with the hosts of its volumes."""
            specs = (entry["Spec"] for entry in self.world.swarm.services.values())
            return {
                (spec["Name"], self.simulation.bound.get(mount.get("Source")))
                for spec in specs
                if replicas_of(spec) != 0
                for mount in spec["TaskTemplate"]["ContainerSpec"]["Mounts"] or [{}]
            }

        before = wanted()
        self.world.swarm.restore(self._backup)
        self._rewound |= {service for service, _ in wanted() - before}
        # `metalswarm restore` ends with this label. Here the swarm may have no leader to take the request.
        unasked = sorted(name for name, facts in self.simulation.inventory["hosts"].items() if not facts.get("blank"))
        if not by_hand:
            self.world.swarm.spec["Labels"][UNASKED_LABEL] = " ".join(unasked)
        self._disturb()

    def lose_state(self) -> None:
        self.simulation.engine.state, self._tried = {}, {}
        self.simulation.consents = Consents()  # the swarm has them too, but it may not answer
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
        unnoticed = invariants.drift(self.simulation, self._released) if drifted and not refresh else invariants.Drift()
        keepers = {*self._good_keepers, *self.simulation.keepers()}
        backed_up = invariants.backed_up(self.simulation, keepers)
        outcome = self.outcome = self.simulation.up(refresh=refresh, faults=faults)
        self.advice = advice_of(str(outcome.errors[0])) if outcome.errors else ""
        invariants.check_backups(self.simulation, outcome, backed_up)
        invariants.check_errors(self.simulation, outcome)
        if outcome.errors and not (outcome.stopped or self.drifted):
            invariants.check_remains(self.simulation, incoming)
        has_tried = {"create DockerStacks blue", "update DockerStacks blue"} & {*outcome.operations}
        if has_tried or outcome.ok or outcome.stopped:
            self._tried = {} if outcome.stopped else copy.deepcopy(self.simulation.stacks)
        else:  # the revert of a refused edit needs no deployment
            self._tried = self._tried | {
                name: stack for name, stack in self._released.items() if self.simulation.stacks.get(name) == stack
            }
        if any(operation.endswith("DockerStacks blue") for operation in outcome.operations):
            self._released |= invariants.deployed_stacks(self.simulation)
        invariants.check_departed(self.simulation, outcome)
        if outcome.ok:
            self._note_good()
            invariants.check_success(self.simulation, outcome, unnoticed, disturbed=self.drifted)
        invariants.check_consents(self.simulation, outcome)
        self.simulation.consents.note_update(self.simulation.fleet["limits"], succeeded=outcome.ok)
        self.drifted |= drifted and not (refresh and outcome.ok)

    def stateless(self, host: str) -> None:
        """Deploy the stack `front`, whose one task runs on this host and may run on any."""
        placement = {"constraints": [f"node.hostname == {self._host(host).name}"]}
        api = {"image": "api:1", "deploy": {"replicas": 1, "placement": placement}}
        self.simulation.stacks["front"] = {"services": {"api": api}}
        self.up()
        placement["constraints"] = []
        self.up()

    def _is_refused(self, command: str) -> bool:
        """Return True if a command refuses the configuration. Its error is then the advice."""
        try:
            self.simulation.open_stack()
        except SettingsError as error:
            self.advice = " ".join(str(error).split())
            self.world.log(f"{command}: {self.advice}")
            return True
        return False

    def status(self) -> None:
        if self._is_refused("status"):
            return
        found = self.simulation.status()
        self.world.log(f"status: {'good' if found.good else found.next_step}")
        check_applied(self.world, found, self._tried)
        invariants.check_status(self.simulation, found, self._tried)
        self.advice = "" if found.good else found.next_step

    def ls(self) -> None:
        if not self._is_refused("ls"):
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
        self.restore_volumes(*self._volumes(stack), kill=kill)

    def restore_as_advised(self, *names: str) -> None:
        """Restore volumes, with the time that a refusal proposes. Any other refusal has the next advice."""
        output = self.restore_volumes(*names)
        if proposed := re.search(r"next: to restore the newest backup .* use `--time (\S+)`", output):
            output = self.restore_volumes(*names, time=proposed[1])
        self.advice = output.partition("next: ")[2].strip()

    def restore_volumes(self, *names: str, kill: str = "0", time: str = "latest") -> str:
        volumes, ledger = [*names], self.world.ledger
        before = {name: ledger.stored(name) & ledger.owed[name] for name in volumes}
        command = Command(actions=[Action(Verb.OUTAGE, "blue", "*_db")], restores=volumes)
        output = self.simulation.run(partial(volume_backups.restore, volumes, time), command, int(kill))
        self.drifted |= bool(int(kill))
        for name in (name for name in volumes if before[name] & ~ledger.stored(name)):
            ledger.report("a restore does not keep what it replaces", name)
        return output

    def recover(self) -> None:
        recovery.recover(self)

    def follow(self, choice: str = "0") -> None:
        """Follow the advice of the last error, or else of `status`, and run `pulumi up`.

        :param choice: 0 takes the cure, a higher number one of the sentences that give up data.
        """
        if not self.advice:
            self.status()
        advice, options = self.advice, []
        self.world.log(f"following: {advice}")
        choices = [edits for sentence in advice.split(". ") if (edits := _EDITS.findall(sentence))]
        parts = parts_of(advice)
        if choices and int(choice):
            parts = [("set", edit, "the stack file") for edit in choices[(int(choice) - 1) % len(choices)]]
            parts += parts_of(advice.partition(". After that edit, ")[2])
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
        if verb == "set" and (key == "lost" or (key, value) == ("fence", "confirmed")):
            self.die(folders[-1])
