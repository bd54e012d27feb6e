"""Progress of a running update: one line for each host and Docker stack, with what it waits for and how long still."""

import re
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import nullcontext

from rich.console import Console
from rich.live import Live
from rich.table import Table
from rich.text import Text

from metalswarm.cli.interrupt import begin_run
from metalswarm.commands.status.timeline import HostProgress, Phase, follow_hosts, usual_seconds
from metalswarm.local.local_files import is_locked
from metalswarm.local.local_processes import is_running
from metalswarm.project.pulumi_cli import project_folder
from metalswarm.project.stack import open_stack
from metalswarm.settings.spec import Fleet
from metalswarm.stored.update_logs import read_logs
from metalswarm.wait import Pending, wait_until

_SECONDS = 1.0
_BEGIN_SECONDS = 30.0
# How long a wait may take says nothing about how long it will.
_LIMIT = re.compile(r", [^,()]+ of [^,()]+$")
# The last line of a wait stays until the next step has something to say.
_MET = re.compile(r"^(\w+: )(?!is |has |may |leads )(.+), after \d+ s$")
_STYLES = {Phase.FAILED: "bold red", Phase.RUNS: "", Phase.WAITS: "dim", Phase.DONE: "green"}
_ORDER = list(_STYLES)


def watch_update(stack: str | None) -> bool:
    """Show the progress until the running update ends; return False if none begins.

    :param stack: its name; None takes the selected one.
    """
    run = begin_run()
    fleet, _ = open_stack(stack)
    data = fleet.data(project_folder())
    # `pulumi up` first previews.
    begins = wait_until(
        "an update has started",
        lambda: is_locked(data.lock) or Pending("none runs on this machine", last=False),
        deadline=run.deadline(_BEGIN_SECONDS),
    )
    if not begins:
        return False
    # The lock ends with the provider process. Pulumi may still save the state then.
    try:
        engine = data.lock.read_text(encoding="utf-8")
    except FileNotFoundError:
        engine = ""
    usual = usual_seconds(read_logs(data.updates))

    def look() -> list[HostProgress]:
        newest = read_logs(data.updates, newest=1)
        return follow_hosts(fleet, newest[0], usual, time.time()) if newest else []

    said: dict[str, str] = {}
    console = Console(width=10**6, highlight=False, markup=False)
    with Live(auto_refresh=False) if sys.stdout.isatty() else nullcontext() as live:
        runs = True
        while runs:
            runs = is_locked(data.lock) or is_running(engine)
            if live:
                live.update(_table(fleet, look()), refresh=True)
            else:
                for line in _news(_shown(fleet, look()), said):
                    console.print(line, soft_wrap=True)
            run.pause(_SECONDS if runs else 0)
    return True


def _news(hosts: Sequence[HostProgress], said: dict[str, str]) -> Iterator[str]:
    """Yield a line for each host that does something else than before.

    :param said: what each host did before. It is updated.
    """
    for host in hosts:
        # The brackets of a Docker stack have its reason. Those of a host change with each probe.
        does = _does(host) if "/" in host.subject else f"{host.phase}{host.text.partition(' (')[0]}"
        if said.get(host.subject) != does:
            said[host.subject] = does
            left = _left(host)
            yield f"{host.subject}: {_does(host)}{f', done in {left}' if left else ''}"


def _table(fleet: Fleet, hosts: Sequence[HostProgress]) -> Table:
    """Return a line for each host, those first that need a look. A small terminal cuts the others off."""
    of_hosts = [host for host in hosts if host.subject in fleet.hosts]
    done = sum(host.phase is Phase.DONE for host in of_hosts)
    # Only in an expanded table does the long column give way to the others.
    table = Table(box=None, expand=True, pad_edge=False, header_style="bold", title_justify="left", title_style="")
    table.title = f"{done} of {len(of_hosts)} hosts are done" if of_hosts else "no host has begun yet"
    if not of_hosts and (stacks := [host for host in hosts if "/" in host.subject]):
        table.title = f"{sum(stack.phase is Phase.DONE for stack in stacks)} of {len(stacks)} stacks are released"
    table.add_column("host or stack" if any("/" in host.subject for host in hosts) else "host", no_wrap=True)
    table.add_column("step", ratio=1, no_wrap=True, overflow="ellipsis")
    if estimates := any(map(_left, hosts)):
        table.add_column("done in", justify="right", no_wrap=True, min_width=10)
    for host in sorted(_shown(fleet, hosts), key=lambda host: _ORDER.index(host.phase)):
        step = Text(_does(host), style=_STYLES[host.phase])
        table.add_row(host.subject, step, *([_left(host)] if estimates else []))
    return table


def _shown(fleet: Fleet, hosts: Sequence[HostProgress]) -> list[HostProgress]:
    """Leave out finished steps of the stack and its clusters, which would read like the end of the update."""
    others = {fleet.owner.rpartition("/")[2], *fleet.clusters} - {*fleet.hosts}
    return [host for host in hosts if host.subject not in others or host.phase is not Phase.DONE]


def _does(host: HostProgress) -> str:
    if host.phase is Phase.DONE:
        return f"done after {host.seconds:.0f} s"
    return _MET.sub(r"\1continuing now that \2", _LIMIT.sub("", host.text))


def _left(host: HostProgress) -> str:
    if host.left is None or host.left < 1:
        return ""
    return f"about {host.left / 60:.0f} min" if host.left >= 100 else f"about {host.left:.0f} s"
