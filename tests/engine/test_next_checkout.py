"""A runner that deletes the checkout after each job: `tools/ci.sh` in a new one, with what earlier jobs have kept."""

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from tests.engine.ci import Checkout
from tests.engine.project import CHECKOUT
from tests.unit.review.github import Github, serve

pytestmark = [pytest.mark.engine, pytest.mark.usefixtures("compose_bin")]  # `ci` would download it

_PROGRAM = (".envrc", "components", "lab", "metalswarm", "providers", "pyproject.toml", "requirements.lock", "tools")


def copy_program(folder: Path) -> None:
    for name in _PROGRAM:
        source = CHECKOUT / name
        (shutil.copytree if source.is_dir() else shutil.copy2)(source, folder / name)


def test_a_comment_in_a_new_checkout_needs_no_download_and_no_build(pulumi_bin: Path, tmp_path: Path) -> None:
    # The Pulumi CLI of this test is there already.
    kept = tmp_path / "home" / ".cache" / "metalswarm"
    kept.mkdir(parents=True)
    # The lab's build stands in for the complete one, which a runner keeps.
    (kept / pulumi_bin.parent.name.removeprefix("lab-")).symlink_to(pulumi_bin.parent)
    first = tmp_path / "first"
    first.mkdir()
    copy_program(first)
    environment = {**os.environ, "METALSWARM_CACHE": str(kept)}
    subprocess.run(["python3", "-m", "tools", "venv"], cwd=first, env=environment, check=True)
    shutil.rmtree(first)

    stack = Checkout.create(tmp_path / "stack", pulumi_bin)
    stack.branch("mtu")
    stack.commit({"docker": {"daemon": {"mtu": 1400}}})
    second = tmp_path / "second"
    stack.git("clone", "--quiet", str(stack.project.folder), str(second))
    copy_program(second)
    compiler = tmp_path / "bin" / "go"
    compiler.parent.mkdir()
    version = '[ "$1" = version ] && echo go version go1.99.0 linux/amd64 && exit'
    compiler.write_text(f"#!/bin/sh\n{version}\necho 'this would build' >&2\nexit 1\n")
    compiler.chmod(0o755)
    variables = stack.project.variables
    settings = {
        **stack.project.environment,
        "HOME": str(tmp_path / "home"),
        "PATH": f"{compiler.parent}:{os.environ['PATH']}",
        "PULUMI_BACKEND_URL": variables["PULUMI_BACKEND_URL"],
        "UV_OFFLINE": "1",
    }
    runner = Checkout(replace(stack.project, folder=second, environment=settings))
    runner.git("branch", "main", "origin/main")
    with serve(Github()) as github:
        ended = runner.run("preview", github, 7)
    assert ended.code == 0, ended.output
    assert "`docker.daemon.mtu`: none → `1400`" in github.texts(7)[0]
