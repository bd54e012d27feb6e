"""Commands `metalswarm demo up` and `down`."""

import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import NoReturn

import typer

from lab.api import Lab
from lab.install import docker_cli
from lab.register import other_lab
from metalswarm.cli.demo.environment import CHECKOUT, Demo
from metalswarm.project.locks import left_locks
from metalswarm.project.process import run
from metalswarm.wait import Run

_AGAIN = "fix the error and run `make demo` again; it resumes"

app = typer.Typer(no_args_is_help=True, help="Virtual servers, from powered off to a running swarm.")


@app.command()
def up(
    metal: bool = typer.Option(
        False, "--metal", help="One emulated server, whose system is installed over the network."
    ),
) -> None:
    """Start the virtual servers, then run the commands of a user: `pulumi up`, `metalswarm status` and others.

    Run it again: it changes nothing and says so.
    """
    _root_only()
    demo = Demo.of_metal() if metal else Demo()
    demo.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    print("starting the virtual servers' network and BMCs", flush=True)
    with (demo.folder / "lab.log").open("w", encoding="utf-8", buffering=1) as log:
        lab = Lab.from_spec(demo.lab, run=Run(progress=lambda line: print(line, file=log)))
        lab.up()
    docker = docker_cli(lab.spec.directory / "mirror" / "www" / lab.spec.system, lab.spec.cache / "docker-cli")
    demo.prepare(docker=docker, ssh_key=lab.ssh_key, bmc_login=lab.spec.bmc_login)
    user = _User(demo)
    user.must(*user.select)
    if metal:
        # The steps of the installation are what this demo shows.
        user.must("pulumi", "up", "--yes")
    else:
        user.update()
    user.must("metalswarm", "status")
    for cluster in demo.clusters:
        user.must("metalswarm", "context", cluster)
    if demo.page:
        user.must("curl", "-sS", "-m", "10", demo.page)
    to_try = [user.load, f"metalswarm ssh {lab.spec.machines[0].name}"]
    if demo.page:
        to_try.append("metalswarm scale web 3 && pulumi preview")
    print("\nTry these commands:", *to_try, sep="\n  ")
    print("\nRemove it all: make demo-down")


@app.command()
def down(
    force: bool = typer.Option(
        False, help="Remove the virtual servers even if `pulumi destroy` fails. Hooks that have not run are skipped."
    ),
) -> None:
    """Run `pulumi destroy`, remove the lab and all files of each demo; downloads and builds stay."""
    _root_only()
    for demo in (Demo(), Demo.of_metal()):
        other = other_lab(demo.lab)
        if other:
            print(f"\nLab {demo.lab.name} is up from another checkout, and stays: {other}")
        elif demo.exists:
            user = _User(demo)
            code = user.run(*user.select) or user.destroy(keeps_log=not force)
            if code and not force:
                _fail(
                    "pulumi destroy",
                    f"exit code {code}, see above",
                    "run `make demo-down` again, which continues. If it fails again, `metalswarm demo down --force` "
                    "removes the virtual servers with all data, and skips the hooks that have not run",
                )
        Lab.from_spec(demo.lab).down()
        demo.remove()
    caches = " and ".join(map(str, dict.fromkeys((demo.lab.cache, CHECKOUT / ".metalswarm" / "cache"))))
    print(f"\nThe demo is gone. What stays: {caches} (downloads and builds), .venv, and Debian packages.")


class _User:
    """Shell of a user in the checkout, which has loaded the demo's `env` file; it shows each command."""

    def __init__(self, demo: Demo) -> None:
        self.load = f". {demo.env_file.relative_to(CHECKOUT)}"
        self.select = ("pulumi", "stack", "select", "--create", demo.stack)
        self._folder = demo.folder
        self._environment = demo.variables()
        if not shutil.which("pulumi", path=self._environment["PATH"]):
            _fail("starting the demo", "no `pulumi` on PATH", "`make demo` gets one")
        print(f"\n$ {self.load}", flush=True)
        if any(left_locks(demo.state, demo.stack)):
            print("The last run was killed:", end="")
            self.must("pulumi", "cancel", "--yes", demo.stack)

    def run(self, *command: str) -> int:
        """Run a command to its end and return its exit code."""
        print(f"\n$ {shlex.join(command)}", flush=True)
        # Without a terminal as its input, Pulumi writes a line for each step.
        return run(command, environment=self._environment)[0]

    def update(self) -> None:
        """Run `pulumi up`, with a line for each host and stage; end this program if it fails."""
        file = self._folder / "pulumi-up.log"
        print(f"\n$ pulumi up --yes  # full output: {file.relative_to(CHECKOUT)}", flush=True)
        if code := self._logged("up", file):
            _fail("pulumi up", f"exit code {code}, see above", _AGAIN)

    def destroy(self, *, keeps_log: bool) -> int:
        """Run `pulumi destroy` and return its exit code.

        :param keeps_log: the demo's folder stays after a failure. After a success it never does.
        """
        file = self._folder / "pulumi-destroy.log"
        print("\n$ pulumi destroy --yes", flush=True)
        code = self._logged("destroy", file)
        if code and keeps_log:
            print(f"full output: {file.relative_to(CHECKOUT)}", flush=True)
        return code

    def _logged(self, verb: str, file: Path) -> int:
        """Run `pulumi VERB --yes` with its full output in a file, and show its errors. Return its exit code."""
        code = run(("pulumi", verb, "--yes"), environment=self._environment, follow=partial(self._show, file))[0]
        if code:
            print(file.read_text(encoding="utf-8").rpartition("Diagnostics:")[2].partition("\nOutputs:")[0])
        return code

    def _show(self, file: Path, lines: Iterable[str]) -> None:
        with file.open("w", encoding="utf-8", buffering=1) as log:

            def logged(line: str) -> str:
                log.write(line)
                return line

            for line in shorten(map(logged, lines)):
                print(line, flush=True)

    def must(self, *command: str) -> None:
        """Run a command; end this program if it fails."""
        if code := self.run(*command):
            _fail(" ".join(command), f"exit code {code}, see above", _AGAIN)


def _fail(step: str, cause: str, next_step: str) -> NoReturn:
    sys.stderr.write(f"\nfailed: {step}\n  cause: {cause}\n  next: {next_step}\n")
    raise typer.Exit(1)


def _root_only() -> None:
    if os.geteuid() != 0:
        _fail("starting the demo", "virtual servers need network namespaces and mounts", "`sudo -E make demo`")


_STAGES = {
    "HostReady": "system installed and reachable",
    "DockerEngine": "Docker Engine running",
    "ConsulMember": "registered in Consul",
    "SwarmNode": "joined the swarm",
    "ManagerNode": "StackEngine running",
    "DockerStacks": "Docker stacks deployed",
}
_DONE = re.compile(r"/metalswarm:(\w+) (\S+) (created|updated|deleted)\b")
_SHOWN_SECTIONS = ("Resources:", "Duration:")
# After a destroy, Pulumi counts the resources of the program as unchanged, and advises to remove the stack.
_MISLEADING = re.compile(r"unchanged|\bstack\b")


def shorten(lines: Iterable[str]) -> Iterator[str]:
    """Shorten the output of `pulumi up` to one line for each host and stage, then Pulumi's result."""
    seen = set()
    verb, result = "", False
    for line in lines:
        if line.startswith(("Updating", "Destroying")):
            verb = line.split()[0]
        if verb and line.startswith(_SHOWN_SECTIONS):
            result = True
        if result and line.strip() and not (verb == "Destroying" and _MISLEADING.search(line)):
            yield line.rstrip()
        elif (done := _DONE.search(line)) and done[1] in _STAGES and done[0] not in seen:
            seen.add(done[0])
            kind, name, action = done.groups()
            yield f"{name}: {_STAGES[kind] if action == 'created' else f'{kind} {action}'}"
