"""The README's commands on virtual servers: the first swarm, and the edit of the dev stack with its preview."""

import re
import shutil
import sys
from pathlib import Path

import pytest
import yaml

from tests.engine.project import CHECKOUT
from tests.lab.fleets import reinstall_all
from tests.lab.floating import add_floating
from tests.lab.labs import small_lab, ssh
from tests.lab.stack import LabStack
from tests.lab.terminal import Terminal
from tests.lab.test_installed import YES, documented, environment, use_mirror
from tests.unit.docs.markdown import Document

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = (
    "README.md",
    "docs/demo.md",
    "Pulumi.dev.yaml",
    "components",
    "metalswarm/cli/init.py",
    "metalswarm/project/setup",
)


def test_three_commands_make_a_swarm(pulumi_bin: Path, tmp_path: Path) -> None:
    init, load, up = documented("README.md", "## Quick start", "--setup")
    folder, keys, names = tmp_path / "servers", tmp_path / ".ssh", ["n1", "n2", "n3"]
    folder.mkdir()
    keys.mkdir()
    # test_installed.py runs the README's installation.
    (folder / ".venv").symlink_to(sys.prefix)
    with small_lab(hosts=3) as lab, Terminal(folder, environment(tmp_path, pulumi_bin)) as terminal:
        reinstall_all(lab, names)
        addresses = (str(machine.address) for machine in lab.spec.machines)
        init = re.sub(r"(?<=@)\S+", lambda _: next(addresses), init)
        terminal.type("unset SSH_AUTH_SOCK; . .venv/bin/activate")
        terminal.type("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
        assert "load a key that all hosts accept" in terminal.type(f"! {init}")
        shutil.copy(lab.ssh_key, keys / "id_rsa")
        ssh(lab, "n2", "hostname n1")
        assert "has the host name 'n1'" in terminal.type(f"! {init}")
        ssh(lab, "n2", "hostname n2")
        assert [path.name for path in folder.iterdir()] == [".venv"]

        assert "blue: managers n1, n2, n3" in terminal.type(init)
        use_mirror(lab, folder / "Pulumi.prod.yaml")
        terminal.type(load)
        terminal.type(up, YES)
        terminal.type("metalswarm status")
        nodes = ssh(lab, "n1", "docker node ls --format '{{.Hostname}} {{.Status}}'")
        assert sorted(nodes.strip().splitlines()) == [f"{name} Ready" for name in names]

        before = (folder / "Pulumi.prod.yaml").read_text()
        terminal.type(init)
        assert (folder / "Pulumi.prod.yaml").read_text() == before


def test_the_edit_does_what_is_shown(pulumi_bin: Path, tmp_path: Path) -> None:
    demo = Document(CHECKOUT / "docs/demo.md", (CHECKOUT / "docs/demo.md").read_text(encoding="utf-8"))
    (shown,) = [block.text for block in demo.blocks if block.text.startswith("$ metalswarm scale ")]
    scale, first, *expected = [line for line in shown.splitlines() if line and line != "..."]
    with small_lab(hosts=6) as lab:
        stack = LabStack(tmp_path / "project", pulumi_bin, lab)
        stack.add_demo_services()
        add_floating(stack, ports=[8080], pools=["web"])
        stack.up().expect()
        scaled = stack.metalswarm(*scale.split()[2:], "--stack", "dev")
        assert scaled.returncode == 0, scaled.stderr
        edited = yaml.safe_load((stack.project.folder / "Pulumi.dev.yaml").read_text(encoding="utf-8"))
        stack.fleet["pools"] = edited["config"]["metalswarm:fleet"]["pools"]
        preview = stack.preview().expect()
        assert first == "$ pulumi preview"
        assert len(expected) > 3
        printed = [line.rstrip() for line in preview.output.splitlines()]
        assert [line for line in expected if line not in printed] == [], preview.output
        assert preview.changes == {"create": 6, "update": 3, "replace": 2, "same": 56}
        stack.up().expect()
        assert set(stack.up().expect().changes) == {"same"}
