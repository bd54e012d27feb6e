"""`metalswarm console` reaches the login prompt of an emulated server."""

import sys
from pathlib import Path

import pexpect
import pytest

from lab.machine.traits import Trait, add_trait
from tests.lab.labs import small_lab
from tests.lab.test_netboot import booting_stack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.emulated]
COVERS = ("lab/machine", "metalswarm/bmc/ipmi", "metalswarm/cli/console.py")


def test_the_console_of_an_installed_server_shows_its_login_prompt(pulumi_bin: Path) -> None:
    with small_lab(hosts=1, bios=1) as lab, booting_stack(pulumi_bin, lab) as stack:
        stack.fleet["pools"]["web"]["hosts"] = ["n1"]
        stack.fleet["deadlines"] |= {"boot": "15m"}
        add_trait(lab.spec.machine("n1"), Trait.BARE_CPU)
        stack.up(timeout=1500).expect()
        assert "AuthenticAMD.bin" in stack.ssh("n1", "cpio --quiet --list </initrd.img"), "it boots with microcode"
        arguments = ["-m", "metalswarm.cli.main", "console", "--stack", "dev", "n1"]
        project = stack.project
        with pexpect.spawn(sys.executable, arguments, cwd=project.folder, env=project.variables, timeout=120) as shown:
            shown.expect_exact("Ctrl-] to close")
            shown.send("\r")
            shown.expect_exact("n1 login: ")
            shown.send("somebody\r")
            shown.expect_exact("Password:")
            shown.send("\x1d")
            shown.expect(pexpect.EOF)
        assert shown.exitstatus == 0
        assert "n1 login: " in (lab.spec.machine("n1").machine_directory / "console.log").read_text(errors="replace")
        stack.destroy().expect()
