"""Benchmark of BMC clients: power status and power-on of 300 simulated BMCs (`make bench-bmc`, as root).

`python -m bench.bmc redfish` compares Redfish clients on sushy-tools' emulator, after `pip install sushy==5.14.0`.
"""

import json
import multiprocessing
import os
import random
import resource
import secrets
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any

from bench.ansible.install import CORE, DISTRIBUTION, Ansible, AnsibleMissing, ensure_ansible
from bench.figures import (
    AnsibleFigures,
    Headline,
    Measured,
    PowerOn,
    Sweep,
    memory_gib,
    plot,
    put_section,
    report,
    rules,
    say,
    verdicts,
)
from bench.rack import PORT, USER, Rack, Target, targets
from metalswarm.bmc.pool import BmcPool
from metalswarm.errors import MetalError
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.limits import Limits
from metalswarm.wait import Run
from tools.cache import ROOT

BMCS, ROUNDS = 300, 5
SHARES = (0, 5, 15)  # per cent of dead BMCs
DEADLINE = 20.0
GRACE = 20.0  # seconds after the deadline at which an operation counts as hung
KINDS = ("silent", "closed", "frozen")
SEED = 5
PLOT = "benchmarks-bmc.svg"
LIMITS = Limits()


def main() -> int:
    """Measure, and write the results into docs/benchmarks.md."""
    load = os.getloadavg()[0]
    bmcs = targets(BMCS)
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-bmc-") as name:
        folder = Path(name)
        power = [power_on(folder / f"power-{share}", bmcs, share) for share in SHARES]
        with Rack(folder / "sweep", bmcs) as rack:
            ours, whole, parallel, sequence = _sweeps(rack, bmcs, ROUNDS, with_sequence=True)
            ansible = _ansible(rack, bmcs)
    run = Measured(os.cpu_count() or 1, memory_gib(), load, ours, whole, parallel, sequence, ansible, power)
    subnets = len({target.address.rpartition(".")[0] for target in bmcs})
    text = report(run, subnets=subnets, plot=PLOT)
    baseline = f"{parallel.client}: {parallel.median:.2f} s"
    headline = Headline(f"power state of {len(bmcs)} BMCs", f"{whole.median:.2f} s", baseline)
    put_section(ROOT / "docs" / "benchmarks.md", "make bench-bmc", text, [headline])
    (ROOT / "docs" / PLOT).write_text(plot(run), encoding="utf-8")
    sys.stdout.write(f"{text}\n{verdicts(run)}")
    return 0 if all(rule.met for rule in rules(run)) else 1


# Our client


def operate(task: dict[str, Any]) -> dict[str, Any]:
    """Read the power of all BMCs, or switch them on, within the pool's limits.

    :param task: `action` (`status` or `on`), `deadline` (seconds), `sessions`, `per_subnet`, `threads`, `login`,
        `grace` (seconds after the deadline at which an operation counts as hung), `bmcs` (name, address, port).
    """
    credentials = Credentials.from_config({"metalswarm:bmc-rack": task["login"]}, {})
    pool = BmcPool(credentials, sessions=task["sessions"], per_subnet=task["per_subnet"], timeout=task["deadline"])
    ended: dict[str, tuple[float, str]] = {}
    waiting = SimpleQueue[Any]()
    for each in task["bmcs"]:
        waiting.put(each)
    began = time.monotonic()
    deadline = Run().deadline(task["deadline"])

    def work(name: str, address: str, port: int) -> None:
        try:
            with pool.open(BmcAddress(name, address, port, BmcProtocol.IPMI, "rack"), deadline=deadline) as bmc:
                if task["action"] == "on":
                    bmc.power_on()
                outcome = str(bmc.power())
        except MetalError as error:
            outcome = str(getattr(error, "fault", "error"))
        ended[name] = (time.monotonic() - began, outcome)

    def work_all() -> None:
        with suppress(Empty):
            while True:
                work(*waiting.get_nowait())

    threads = [threading.Thread(target=work_all, daemon=True) for _ in range(min(task["threads"], len(task["bmcs"])))]
    most = 0
    for thread in threads:
        thread.start()
        most = max(most, threading.active_count())
    limit = began + task["deadline"] + task["grace"]
    for thread in threads:
        thread.join(max(0.0, limit - time.monotonic()))
    return {
        "seconds": max((when for when, _ in ended.values()), default=0.0),
        "bmcs": {name: {"seconds": when, "outcome": outcome} for name, (when, outcome) in ended.items()},
        "hung": sum(thread.is_alive() for thread in threads),
        "threads": most,
        "memory": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024,
    }


def _client(rack: Rack, bmcs: Sequence[Target], action: str, *, deadline: float) -> dict[str, Any]:
    """Run :func:`operate` in a process of its own."""
    task = {
        "action": action,
        "deadline": deadline,
        "grace": GRACE,
        "sessions": LIMITS.bmc_sessions,
        "per_subnet": LIMITS.bmc_per_subnet,
        # `metalswarm status` has a thread for each session, the provider server one for each host.
        "threads": LIMITS.bmc_sessions if action == "status" else len(bmcs),
        "login": f"{USER}:{rack.password}",
        "bmcs": [(target.name, target.address, PORT) for target in bmcs],
    }
    done = subprocess.run(
        [sys.executable, "-m", "bench.bmc", "client"],
        input=json.dumps(task),
        capture_output=True,
        text=True,
        cwd=ROOT,
        check=False,
    )
    if done.returncode:
        raise RuntimeError(done.stderr)
    answer: dict[str, Any] = json.loads(done.stdout)
    return answer


def power_on(folder: Path, bmcs: Sequence[Target], share: int, *, deadline: float = DEADLINE) -> PowerOn:
    """Switch all BMCs on, `share` per cent of which are dead."""
    chance = random.Random(SEED)
    count = round(len(bmcs) * share / 100)
    dead = {number: KINDS[turn % len(KINDS)] for turn, number in enumerate(chance.sample(range(len(bmcs)), count))}
    mixed = [replace(target, kind=dead.get(number, "good")) for number, target in enumerate(bmcs)]
    with Rack(folder, mixed) as rack:
        answer = _client(rack, mixed, "on", deadline=deadline)
        controls = rack.controls()
    ended: dict[str, Any] = answer["bmcs"]
    done = [ended[name]["seconds"] for name in controls if ended.get(name, {}).get("outcome") == "on"]
    assert sum(each["outcome"] == "on" for each in ended.values()) == len(done), "a dead BMC was switched on"
    say(f"power-on, {share} % dead: {answer['seconds']:.2f} s, slowest healthy {max(done):.2f} s")
    return PowerOn(
        percent=share,
        dead=count,
        deadline=deadline,
        done=done,
        failed=len(controls) - len(done),
        seconds=answer["seconds"],
        # A closed port is given up at once; the other dead BMCs cost the whole deadline.
        gave_up=[
            ended[target.name]["seconds"]
            for target in mixed
            if target.kind in ("silent", "frozen") and target.name in ended
        ],
        controls=[len(carried_out) for carried_out in controls.values()],
        memory=answer["memory"],
        threads=answer["threads"],
        hung=answer["hung"],
    )


# Comparison with ipmitool and Ansible


def _sweeps(rack: Rack, bmcs: Sequence[Target], rounds: int, *, with_sequence: bool) -> list[Sweep]:
    """Read the power of all BMCs with each client in turn; `ipmitool` in sequence runs in the first round only."""
    at_once = LIMITS.bmc_sessions
    inside: list[float] = []

    def ours() -> None:
        answer = _client(rack, bmcs, "status", deadline=60.0)
        assert [one["outcome"] for one in answer["bmcs"].values()] == ["off"] * len(bmcs), answer
        inside.append(answer["seconds"])

    clients: dict[str, tuple[int, Callable[[], None]]] = {
        "Metalswarm with start": (at_once, ours),
        "ipmitool in parallel": (at_once, lambda: _ipmitool(bmcs, rack.password, at_once)),
        "ipmitool in sequence": (1, lambda: _ipmitool(bmcs, rack.password, 1)),
    }
    if not with_sequence:
        del clients["ipmitool in sequence"]
    times: dict[str, list[tuple[float, float]]] = {name: [] for name in clients}
    for turn in range(rounds):
        for name, (parallel, sweep) in clients.items():
            if parallel > 1 or turn == 0:
                times[name].append(_measured(sweep))
                say(f"round {turn + 1} of {rounds}: {name}, {len(bmcs)} BMCs: {times[name][-1][0]:.2f} s")
    found = [
        Sweep(name, len(bmcs), clients[name][0], [wall for wall, _ in each], [cpu for _, cpu in each])
        for name, each in times.items()
    ]
    return [Sweep("Metalswarm", len(bmcs), at_once, inside, found[0].cpu), *found]


def _measured(act: Callable[[], object]) -> tuple[float, float]:
    """Return the seconds of `act`, and the processor seconds of the processes that it starts."""

    def children() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    before, began = children(), time.monotonic()
    act()
    return time.monotonic() - began, children() - before


def _ipmitool(bmcs: Sequence[Target], password: str, at_once: int) -> None:
    """Run one `ipmitool` for each BMC, so many at the same time."""
    command = ["ipmitool", "-I", "lanplus", "-C", "3", "-U", USER, "-E", "-p", str(PORT), "-H", "{}"]
    done = subprocess.run(
        ["xargs", "-P", str(at_once), "-I", "{}", *command, "chassis", "power", "status"],
        input="".join(f"{target.address}\n" for target in bmcs),
        capture_output=True,
        text=True,
        env=_environment(password),
        check=True,
    )
    assert done.stdout.count("Power is") == len(bmcs), done.stderr[-500:]


def _environment(password: str) -> dict[str, str]:
    return {**os.environ, "IPMI_PASSWORD": password, "PATH": f"{os.environ['PATH']}:{Path(sys.executable).parent}"}


_PLAYBOOK = """\
- hosts: all
  gather_facts: false
  connection: local
  tasks:
    - community.general.ipmi_power:
        name: "{{ inventory_hostname }}"
        port: %d
        user: %s
        password: "{{ lookup('ansible.builtin.env', 'IPMI_PASSWORD') }}"
        state: "on"
      check_mode: true
      register: answer
      failed_when: answer.powerstate is not defined
"""


def _play(ansible: Ansible, bmcs: Sequence[Target], password: str, at_once: int) -> None:
    """Run Ansible's module for IPMI on every BMC in check mode, which reads the power and does not switch it.

    :raises AnsibleMissing: a host failed.
    """
    inventory, playbook = ansible.folder / "hosts", ansible.folder / "sweep.yaml"
    inventory.write_text("".join(f"{target.address}\n" for target in bmcs))
    playbook.write_text(_PLAYBOOK % (PORT, USER))
    variables = {
        **_environment(password),
        "ANSIBLE_PYTHON_INTERPRETER": str(ansible.python),
        "ANSIBLE_LOCALHOST_WARNING": "false",
    }
    done = ansible.play(playbook, "-i", str(inventory), "-f", str(at_once), variables=variables)
    if done.returncode or done.stdout.count("failed=0") != len(bmcs):
        raise AnsibleMissing(f"it failed on simulated BMCs: {(done.stderr or done.stdout)[-300:]}")


def _ansible(rack: Rack, bmcs: Sequence[Target]) -> AnsibleFigures:
    """Measure Ansible on 20 BMCs, and on all of them if that will take less than 5 minutes."""
    at_once, few = LIMITS.bmc_sessions, bmcs[:20]
    try:
        ansible = ensure_ansible()
        trial, _ = _measured(lambda: _play(ansible, few, rack.password, at_once))
        say(f"Ansible, {len(few)} BMCs: {trial:.1f} s")
        asked, rounds = (bmcs, 1) if trial * len(bmcs) / len(few) <= 300 else (few, 2)
        theirs, ours = [], []
        for _ in range(rounds):
            theirs.append(_measured(lambda: _play(ansible, asked, rack.password, at_once)))
            ours.append(_sweeps(rack, asked, 1, with_sequence=False)[0])
            say(f"Ansible, {len(asked)} BMCs: {theirs[-1][0]:.1f} s; ours {ours[-1].median:.2f} s")
    except AnsibleMissing as reason:
        say(f"Ansible: not measured: {reason}")
        return AnsibleFigures("Ansible, community.general.ipmi_power", missing=str(reason))
    title = f"{CORE}, community.general of {DISTRIBUTION}"
    mine = ([one.median for one in ours], [one.cpu[0] for one in ours])
    others = ([wall for wall, _ in theirs], [cpu for _, cpu in theirs])
    return AnsibleFigures(
        title,
        (
            Sweep("Metalswarm beside Ansible", len(asked), at_once, *mine),
            Sweep(f"Ansible ({title})", len(asked), at_once, *others),
        ),
    )


# Comparison of Redfish clients

WANTED = 5.0  # deadline for a BMC that does not answer
LONGEST = 90.0  # seconds after which a client that has not given up is killed
NO_PIN = "sha256:" + 64 * "0"
SYSTEM = "blade1"


def _ours(port: int, password: str, fingerprint: str, system: str) -> None:
    credentials = Credentials.from_config({"metalswarm:bmc-rack": f"{USER}:{password}"}, {})
    address = BmcAddress("n1", "127.0.0.1", port, BmcProtocol.REDFISH, "rack", fingerprint=fingerprint, system=system)
    pool = BmcPool(credentials, sessions=1, per_subnet=1, interval=0)
    with pool.open(address, deadline=Run().deadline(WANTED if fingerprint == NO_PIN else LONGEST)) as bmc:
        bmc.power()


def _pyghmi(port: int, password: str, fingerprint: str, system: str) -> None:
    from pyghmi.redfish.command import Command

    path = f"/redfish/v1/Systems/{system}"
    Command("127.0.0.1", USER, password, verifycallback=lambda _: True, sysurl=path, port=port).get_power()


def _sushy(port: int, password: str, fingerprint: str, system: str) -> None:
    import sushy

    root = sushy.Sushy(f"https://127.0.0.1:{port}/redfish/v1/", username=USER, password=password, verify=False)
    assert root.get_system(f"/redfish/v1/Systems/{system}").power_state


def _give_up(status: Callable[..., None], *arguments: object) -> float:
    """Return the seconds until a client reports a failure, at most LONGEST."""

    def quiet() -> None:
        with suppress(Exception):
            status(*arguments)

    process = multiprocessing.get_context("fork").Process(target=quiet)
    began = time.monotonic()
    process.start()
    process.join(LONGEST)
    took = time.monotonic() - began
    process.kill()
    process.join()
    return took


def compare_redfish_clients() -> None:
    """Print how long each client takes for one status, and for giving up on a BMC that does not answer."""
    from tests.bmc.redfish.emulator import SYSTEMS, Emulator

    clients = {"Metalswarm": _ours, "pyghmi": _pyghmi, "sushy": _sushy}
    times: dict[str, list[float]] = {name: [] for name in clients}
    password, system = secrets.token_hex(8), SYSTEMS[SYSTEM]
    with tempfile.TemporaryDirectory() as folder:
        emulator = Emulator(Path(folder), USER, password)
        emulator.start()
        try:
            for _ in range(8):
                for name, status in clients.items():
                    began = time.monotonic()
                    status(emulator.port, password, emulator.certificate.fingerprint, system)
                    times[name].append(time.monotonic() - began)
        finally:
            emulator.stop()
    sys.stdout.write(
        "| client | one status, ms | against Metalswarm | closed port, s | silent BMC, s |\n|---|---|---|---|---|\n"
    )
    with socket.socket() as unused, socket.create_server(("127.0.0.1", 0)) as hole:
        unused.bind(("127.0.0.1", 0))
        for name, status in clients.items():
            # The first status of each client warms its caches.
            median, own = statistics.median(times[name][1:]), statistics.median(times["Metalswarm"][1:])
            refused, quiet = (
                _give_up(status, port.getsockname()[1], password, NO_PIN, system) for port in (unused, hole)
            )
            shown = f"{quiet:.1f}" if quiet < LONGEST else f"not within {LONGEST:.0f}"
            row = f"| {name} | {median * 1000:.0f} | x{median / own:.1f} | {refused:.1f} | {shown} |"
            sys.stdout.write(row + "\n")


if __name__ == "__main__":
    if sys.argv[1:] == ["client"]:
        json.dump(operate(json.load(sys.stdin)), sys.stdout)
    elif sys.argv[1:] == ["redfish"]:
        compare_redfish_clients()
    else:
        sys.exit(main())
