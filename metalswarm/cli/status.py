"""`metalswarm status` shows hosts and services as the running systems report them, not as in the state."""

import json
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Annotated

import typer
from rich.console import Console
from rich.table import Table
from rich.text import Text

from metalswarm.cli.arguments import StackName
from metalswarm.cli.interrupt import begin_run
from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import LABELS, LAYERS, NOT_ASKED
from metalswarm.commands.status.report import FleetStatus, unknown_health
from metalswarm.commands.status.stacks import StackStatus
from metalswarm.errors import InputError
from metalswarm.local.local_files import is_locked
from metalswarm.model.finding import Cure
from metalswarm.settings.validate import known_names, natural
from metalswarm.volumes.inspecting.status import VolumeState, VolumeStatus
lazy from metalswarm.cli.watch import watch_update
lazy from metalswarm.cluster.consents import describe_consents, with_renewal
lazy from metalswarm.commands.status import hardware
lazy from metalswarm.commands.status.last_update import stopped_stacks, unfinished_stacks
lazy from metalswarm.commands.status.observe import observe_fleet
lazy from metalswarm.commands.status.prometheus import format_metrics
lazy from metalswarm.compose.stacks import stack_names
lazy from metalswarm.project import locks
lazy from metalswarm.project import stack as project_stack
lazy from metalswarm.stored.consents import stored_consents
lazy from metalswarm.stored.resource_guards import other_name

app = typer.Typer()


@app.command(
    help="Show power, ready state, Docker Engine, Consul, swarm, container manager and hardware health of every host, "
    "and Docker stacks."
)
def status(
    hosts: Annotated[list[str] | None, typer.Argument(help="Hosts in a pool; default: all of them.")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON document.")] = False,
    stack: StackName = None,
    watch: Annotated[
        bool, typer.Option("--watch", help="First show what each host waits for, until the running update ends.")
    ] = False,
    prometheus: Annotated[
        bool,
        typer.Option("--prometheus", help="Print metrics in the Prometheus text format; exit with 0 even on faults."),
    ] = False,
) -> None:
    """Ask hosts, BMCs, Consul, the swarm and the container manager. Exit code 1 means that a host or a service differs
    from the configuration.
    """
    if prometheus and (as_json or watch):
        raise InputError([f"--prometheus: conflicts with {'--json' if as_json else '--watch'}; allowed: one of them"])
    if watch and not watch_update(stack):
        typer.echo("no update runs on this machine, or with its data directory", err=True)
    last, found = observe_stack(stack, hosts or [], patient=prometheus)
    if prometheus:
        sys.stdout.write(format_metrics(found, last.fleet.stack))
        return
    if as_json:
        sys.stdout.write(json.dumps(found.to_dict(), indent=2) + "\n")
    else:
        _print(found)
    if not found.good:
        raise typer.Exit(1)


def observe_stack(
    stack: str | None, hosts: Sequence[str] = (), *, patient: bool = True
) -> tuple[project_stack.LastUpdate, FleetStatus]:
    """Ask the hosts of a stack and its clusters, and return the last update that they were compared with.

    :param stack: its name; None takes the selected one.
    :param hosts: names; default: every host in a pool.
    :param patient: wait longer for the sensors of slow BMCs.
    """
    run = begin_run()
    last, named = project_stack.open_last_update(stack), project_stack.Stack(stack)
    if (applied := last.state.fleet) and applied.owner != last.fleet.owner:
        raise other_name(applied.owner, last.fleet.owner, named.owner)
    names = known_names("HOST", hosts, last.fleet.hosts, "host in a pool")
    with project_stack.open_context(last.fleet, last.credentials, run, named) as ctx:
        seen = observe_fleet(
            ctx,
            names,
            services=last.services,
            updating=last.updating,
            installing=last.installing,
            sensor_seconds=hardware.PATIENT_SECONDS if patient else hardware.QUICK_SECONDS,
        )
    used = stored_consents(last.state)
    found = replace(
        seen,
        stacks=seen.stacks if last.updating else tuple(_with_unfinished(seen.stacks, last)),
        reminder=describe_consents(last.fleet.limits, used),
        used_consents=used,
        complete_advice=partial(with_renewal, fleet=last.fleet, used=used),
        # It may have begun since.
        updating=seen.updating or is_locked(last.fleet.data(named.folder).lock),
        note=last.note,
        # No update settles the changes of a host on hold, so that advice would hide the cures of other faults.
        killed=tuple(name for name in last.killed if not ((facts := last.fleet.facts(name)) and facts.hold)),
        erased=last.erased,
        unreadable=last.unreadable,
        stack=stack or "",
    )
    if last.name and not found.good:
        found = replace(found, locked=locks.is_held_by_killed_run(named.folder, last.name))
    return last, found


def _with_unfinished(stacks: Sequence[StackStatus], last: project_stack.LastUpdate) -> Iterator[StackStatus]:
    clusters = last.fleet.clusters.values()
    unfinished = {one.name: unfinished_stacks(last.state, one.id, stack_names(one)) for one in clusters}
    stopped = {one.name: stopped_stacks(last.state, one.id) for one in clusters}
    for stack in stacks:
        is_unfinished = stack.name in unfinished.get(stack.cluster, ())
        yield replace(stack, unfinished=is_unfinished, stopped=stack.name in stopped.get(stack.cluster, ()))


def _print(found: FleetStatus) -> None:
    has_health = any(host.hardware.state != NOT_ASKED.state for host in found.hosts.values())
    columns = (*LAYERS, "hardware") if has_health else LAYERS
    table = _table("host", "address", "purpose", *(LABELS.get(column, column) for column in columns))
    hosts = sorted(found.hosts.items(), key=lambda item: natural(item[0]))
    for name, host in hosts:
        purpose = f"{host.purpose} {host.cluster}" if host.cluster else host.purpose
        table.add_row(name, host.address, purpose, *(_cell(getattr(host, column)) for column in columns))
    console = Console(width=None if sys.stdout.isatty() else 160, highlight=False, markup=False)
    console.print(table)
    if found.stacks:
        console.print()
        console.print(_stacks(found.stacks))
    if found.volumes:
        console.print()
        console.print(_volumes(found.volumes))
    for line in (line for feature in found.features for line in feature.lines()):
        console.print(line, soft_wrap=True)
    for note in filter(None, (found.note, found.reminder)):
        console.print(f"note: {note}", soft_wrap=True)
    for name, host in hosts:
        if host.hold:
            console.print(f"{name}: on hold: {host.hold}", soft_wrap=True)
    for line in unknown_health({name: host.hardware for name, host in hosts}):
        console.print(line, soft_wrap=True)
    for line in (line for stack in found.stacks for line in stack.warnings()):
        console.print(f"warning: {line}", soft_wrap=True)
    if not found.updating:  # otherwise the next step lists what is not finished
        for line in _faults(found):
            console.print(line, soft_wrap=True)
    for line in _stated(found):
        console.print(line, soft_wrap=True)
    if found.next_step:
        console.print(f"next: {found.next_step}", soft_wrap=True)


def _faults(found: FleetStatus) -> Iterator[str]:
    """Yield one line for all hosts with the same fault, such as a cluster without a leader, then those of clusters."""
    faults: dict[tuple[str, str], list[str]] = {}
    for name in sorted(found.hosts, key=natural):
        for fault in found.hosts[name].faults.items():
            faults.setdefault(fault, []).append(name)
    for (layer, what), names in faults.items():
        yield f"{', '.join(names)}: {LABELS.get(layer, layer)}: {what}"
    yield from (fault.text for fault in found.fleet_faults)


def _stated(found: FleetStatus) -> Iterator[str]:
    """Yield the statements of services that the faults and the next step leave out."""
    step = found.next_step
    for one in found.conditions:
        if found.updating:
            yield f"service {one.service}: {one.condition}"
        if (cure := Cure(one.stated.cure).text(found.stack)) not in step:
            yield f"service {one.service} on {one.host} advises: {cure}"


def _stacks(stacks: Sequence[StackStatus]) -> Table:
    table = _table("stack", "cluster", "services", "tasks", "settings")
    for stack in stacks:
        table.add_row(stack.name, stack.cluster, str(len(stack.services)), _cell(stack.tasks), _cell(stack.settings))
    return table


def _volumes(volumes: Sequence[VolumeStatus]) -> Table:
    table = _table("volume", "cluster", "hosts", "services", "state", "other copies")
    if any(one.backup for one in volumes):
        table.add_column("last backup")
    for one in volumes:
        hosts, services, stale = (", ".join(names) or "-" for names in (one.hosts, one.services, one.stale))
        good = False if one.fault else one.state is VolumeState.BOUND or None
        backup = [_cell(Check(str(one.backup), not one.backup.fault))] if one.backup else []
        table.add_row(one.name, one.cluster, hosts, services, _cell(Check(one.state, good)), stale, *backup)
    return table


def _table(*columns: str) -> Table:
    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in columns:
        # A narrow terminal wraps the others.
        table.add_column(column, no_wrap=column in ("host", "address", "stack", "volume"))
    return table


def _cell(word: Check) -> Text:
    style = {True: "green", False: "bold red", None: "dim"}[word.good]
    return Text(word.state, style=style)
