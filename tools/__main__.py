"""Command line: `python -m tools NAME` gets a tool and prints its path, or runs the demo or the tests."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from tools.actionlint import actionlint
from tools.arguments import write_arguments
from tools.cache import ROOT, ToolError, say
from tools.compose import compose
from tools.consul import consul
from tools.docker import build_docker_plugin, docker_plugin
from tools.environment import python_environment
from tools.gobuild import go_program
from tools.jobs import run_jobs
from tools.kernel import kernel
from tools.machine import require
from tools.prepare import preparation
from tools.pulumi import newest_pulumi, pulumi
from tools.shellcheck import shellcheck
from tools.testing.commands import SUITES, run_tests, summarize
from tools.uutils import uutils


def stackengine() -> Path:
    """Return the lab's simulated StackEngine, built from its sources."""
    return go_program(ROOT / "lab" / "stackengine", ".", "1.0.0")


def portainer() -> Path:
    """Return the tests' simulated Portainer, built from its sources."""
    return go_program(ROOT / "lab" / "portainer", ".", "1.0.0")


def gitea() -> Path:
    """Return the forge for the tests of pull requests."""
    module, tags = ROOT / "tools/go/gitea", "sqlite,sqlite_unlock_notify"
    return go_program(module, "code.gitea.io/gitea", "1.26.0", version_variable="main.Version", tags=tags, cgo=True)


def gitea_runner() -> Path:
    return go_program(ROOT / "tools/go/gitea-runner", "gitea.com/gitea/runner", "1.0.9")


def dockerd() -> Path:
    """Return the daemon of Docker Engine 29, which Debian does not have. The module's `releases/` names its version."""
    moby, tags = "github.com/moby/moby/v2", "exclude_graphdriver_btrfs,exclude_graphdriver_zfs"
    variable = f"{moby}/dockerversion.Version"
    return go_program(ROOT / "tools/go/dockerd", f"{moby}/cmd/dockerd", "29.8.1", version_variable=variable, tags=tags)


def demo_metal() -> None:
    """Prepare this machine for an emulated server too, then become `metalswarm demo up --metal`."""
    demo("--metal")


def demo(*options: str) -> None:
    """Prepare this machine, then become `metalswarm demo up`."""
    require()
    # In the demo's folder, so that `make demo-down` removes them.
    logs = ROOT / ".metalswarm" / ("demo-metal" if "--metal" in options else "demo") / "logs"
    if code := run_jobs(preparation(for_demo=True, emulated="--metal" in options), logs):
        sys.exit(code)
    metalswarm = ROOT / ".venv" / "bin" / "metalswarm"
    path = f"{pulumi().parent}:{os.environ['PATH']}"
    os.execve(metalswarm, [str(metalswarm), "demo", "up", *options], {**os.environ, "PATH": path})


COMMANDS: Mapping[str, Callable[[], Path | None]] = {
    "pulumi": lambda: pulumi(complete=True),
    "lab-pulumi": pulumi,
    "newest-pulumi": newest_pulumi,
    "docker": docker_plugin,
    "docker-plugin": build_docker_plugin,
    "gitea": gitea,
    "gitea-runner": gitea_runner,
    "dockerd": dockerd,
    "uutils": uutils,
    "kernel": kernel,
    "compose": compose,
    "consul": consul,
    "previous-consul": consul,  # its name in release 0.2
    "stackengine": stackengine,
    "portainer": portainer,
    "actionlint": actionlint,
    "shellcheck": shellcheck,
    "arguments": write_arguments,
    "venv": python_environment,
    "demo": demo,
    "demo-metal": demo_metal,
}


def main() -> int:
    """Run the command line; 130 after Ctrl-C."""
    parser = argparse.ArgumentParser(prog="python -m tools", description=__doc__)
    parser.add_argument("name", choices=[*COMMANDS, "test", "test-summary"])
    parser.add_argument("--suite", choices=SUITES, help="test: only this suite")
    parser.add_argument("--full", action="store_true", help="test: with every long test")
    parser.add_argument("--changed", action="store_true", help="test: with the stories and the changed long tests")
    parser.add_argument("--folder", help="test: only what is about this folder, on virtual servers")
    parser.add_argument("--minutes", type=float, help="test: time budget; without --suite, of all three suites")
    options = parser.parse_args()
    if options.minutes is not None and not options.minutes > 0:
        parser.error("argument --minutes: must be above 0")
    if options.changed and (options.minutes or options.full or options.folder):
        parser.error("argument --changed: not allowed with --minutes, --full or --folder")
    resumes = options.full or options.changed
    try:
        if options.name == "test":
            suite = "long" if options.folder else options.suite
            suites = [suite] if suite else SUITES if resumes or options.minutes else ["quick"]
            return run_tests(suites, folder=options.folder, minutes=options.minutes, only_due=options.changed)
        if options.name == "test-summary":
            return summarize()
        path = COMMANDS[options.name]()
    except ToolError as error:
        say(str(error))
        return 1
    except KeyboardInterrupt:
        say("interrupted" if options.name == "test" and not resumes else "interrupted; run it again, it resumes")
        return 130
    if path:
        print(path)
    return 0


if __name__ == "__main__":
    sys.exit(main())
