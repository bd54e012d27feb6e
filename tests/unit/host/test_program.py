"""A declared program on a host in a directory, with the real scripts and an imitated systemd."""

import hashlib
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from metalswarm.host import installation
from metalswarm.host.installation import install_packages, install_program, observe_program, remove_program
from metalswarm.host.package_managers import Apt, Dnf
from metalswarm.host.program import HostProgram, ProgramState
from metalswarm.host.python_program import PythonProgram
from metalswarm.wait import Run
from tests.unit.features import machine as machines

CTX = SimpleNamespace(run=Run(), fleet=SimpleNamespace(deadlines=SimpleNamespace(ready=5, packages=5)))
TOOL, SETTINGS, DATA = "/usr/local/sbin/tool", "/var/lib/tool/settings", "/var/lib/tool/data"
DROP_IN = "docker.service.d/tool.conf"
PROGRAM = HostProgram(
    files={TOOL: "script", SETTINGS: "hunter2"},
    modes={TOOL: 0o755},
    directory="/var/lib/tool",
    units={"tool.timer": "timer", "tool.service": "service", DROP_IN: "drop-in"},
    running=("tool.timer",),
    commands=("sh",),
    unfinished_mark="/var/lib/tool/unfinished",
)
SYSTEMD = 'systemctl() { case $* in *ActiveState*) cat "/run/${4}" ;; esac; }\n'
RUNNING = "ActiveState=active\nUnitFileState=enabled\n"


@pytest.fixture
def host(tmp_path, monkeypatch):
    machine = machines.Machine(tmp_path)
    machine.access = SimpleNamespace(host="n1")

    def remove_unit(ssh, *names, deadline):
        machine.events.append(("stop", *names, machine.read(TOOL)))
        machine.remove(*(f"/etc/systemd/system/{name}" for name in names))

    monkeypatch.setattr(machines, "_PROGRAMS", SYSTEMD)
    monkeypatch.setattr(installation, "ensure_active", lambda ssh, unit, **_: machine.write(f"/run/{unit}", RUNNING))
    monkeypatch.setattr(installation, "remove_unit", remove_unit)
    machine.write("/etc/systemd/system/other.service", "")
    return machine


def test_a_program_is_missing_until_it_is_installed_with_its_modes(host):
    assert observe_program(host, PROGRAM) == ProgramState()
    install_program(CTX, host, PROGRAM)
    assert observe_program(host, PROGRAM) == ProgramState(True)
    paths = (TOOL, SETTINGS, f"/etc/systemd/system/{DROP_IN}")
    assert [(host.root / path[1:]).stat().st_mode & 0o777 for path in paths] == [0o755, 0o600, 0o644]


@pytest.mark.parametrize(
    ("harm", "fault"),
    [
        (lambda host: host.write(SETTINGS, "other"), f"other content in {SETTINGS}"),
        (lambda host: host.remove(TOOL), f"other content in {TOOL}"),
        (lambda host: host.remove(f"/etc/systemd/system/{DROP_IN}"), f"other content in /etc/systemd/system/{DROP_IN}"),
        (lambda host: host.write(TOOL, "script", mode=0o644), f"{TOOL} is not executable"),
        (lambda host: host.write(PROGRAM.unfinished_mark, ""), "the setup has not finished"),
        (
            lambda host: host.write("/run/tool.timer", RUNNING.replace("=a", "=ina")),
            "tool.timer is stopped or disabled",
        ),
        (
            lambda host: host.write("/run/tool.timer", RUNNING.replace("=en", "=dis")),
            "tool.timer is stopped or disabled",
        ),
    ],
)
def test_each_changed_part_is_one_fault(host, harm, fault):
    install_program(CTX, host, PROGRAM)
    harm(host)
    assert observe_program(host, PROGRAM) == ProgramState(True, (fault,))


def test_a_missing_command_is_a_fault(host):
    install_program(CTX, host, PROGRAM)
    assert observe_program(host, replace(PROGRAM, commands=("sh", "no-such"))).faults == ("no-such is missing",)


def test_a_removal_stops_only_its_own_units_and_does_so_before_it_deletes_files(host):
    before = host.snapshot()
    install_program(CTX, host, PROGRAM)
    host.write(DATA, "alerts")
    remove_program(CTX, host, PROGRAM)
    assert host.events == [("stop", "tool.timer", "tool.service", b"script")]
    assert host.snapshot().keys() - before.keys() == {"run/tool.timer"}


def test_a_remover_runs_after_the_units_have_stopped_and_finds_its_files(host):
    remover = SimpleNamespace(run=lambda ssh, verb: host.events.append(verb))
    install_program(CTX, host, PROGRAM)
    remove_program(CTX, host, replace(PROGRAM, remover=remover))
    assert (host.events[1:], host.read(SETTINGS)) == (["remove"], b"hunter2")


def test_a_new_version_replaces_the_modules_and_keeps_the_data(host):
    unpacked = "/var/lib/tool/metalswarm/masking.py"
    for path in (unpacked, DATA):
        host.write(path, "earlier")
    program = replace(PROGRAM, python=PythonProgram("metalswarm.masking"))
    install_program(CTX, host, program)
    assert host.read_all(unpacked, DATA) == [program.contents[unpacked].encode(), b"earlier"]
    assert observe_program(host, program) == ProgramState(True)


@pytest.mark.parametrize(("manager", "package"), [(Apt, "arping"), (Dnf, "iputils")])
def test_only_missing_commands_and_the_packages_of_the_hosts_family_are_installed(host, monkeypatch, manager, package):
    packages = Mock(manager)
    monkeypatch.setattr(installation, "packages_of", lambda ssh: packages)
    program = HostProgram(commands=("no-a", "sh", "no-b"), packages=("arping",), dnf_packages=("iputils",))
    install_packages(CTX, host, program)
    calls = [(call.args[0], call.kwargs.get("along", "")) for call in packages.ensure.call_args_list]
    assert calls == [("no-a", "no-b"), ("no-b", ""), (package, "")]


def test_the_digest_is_that_of_the_files_and_then_the_units():
    assert PROGRAM.digest == hashlib.sha256(b"scripthunter2timerservicedrop-in").hexdigest()


def test_no_content_is_shown_with_a_program():
    assert "hunter2" not in repr(PROGRAM)
