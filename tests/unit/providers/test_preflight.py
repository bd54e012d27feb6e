"""A reinstallation that cannot work is refused before the host's first resource is deleted."""

import json

import pytest

from metalswarm.components.internal.inputs import host_inputs
from metalswarm.errors import PlanRefused
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot import boot_host
from metalswarm.providers.boot_device import BootDeviceProvider
from metalswarm.runtime.provider.process import process
from tests.unit.providers.test_waves import Taken, props
from tests.unit.providers.wire import arriving
from tests.unit.small_fleet import document


@pytest.fixture
def reinstall(begin, act, tmp_path, monkeypatch):
    """Give a function that begins to replace n1, whose image has Linux 6.12. The boot host is a directory."""
    wanted = document() | {"boot": {"host": "here", "interface": "eno2"}}
    for pool in wanted["pools"].values():
        pool |= {"system": "debian-13", "generation": 2, "storage": {"system": {"count": 2}}}
    fleet = begin(wanted)
    monkeypatch.setattr(boot_host, "_ROOT", str(tmp_path))
    monkeypatch.setattr(boot_host.os, "geteuid", lambda: 0)
    act("metalswarm.machine.preflight.ensure_service")
    act("metalswarm.providers.boot_device.read_architecture", "x86_64")
    act("metalswarm.rollout.reinstall.await_replacement")
    image = tmp_path / "images" / fleet.systems["debian-13"].folder
    for directory in (image, tmp_path / "ram"):
        directory.mkdir(parents=True)
    (image / "image.json").write_text(json.dumps({"kernel": "6.12.1"}))

    def run(ramdisk: str, deleted: list) -> None:
        (tmp_path / "ram/release").write_text(f"{ramdisk}\n")
        monkeypatch.setattr(Taken, "delete_remote", deleted.append)
        inputs = arriving(host_inputs(MachineSpec, fleet, "n1"))
        process.remember("host", "n1")
        BootDeviceProvider().diff("n1/g1", inputs | {"generation": 1, "installed": 1}, inputs)
        Taken().delete("x", props("n1"))

    return run


def test_a_host_whose_mirror_would_not_start_is_not_drained(reinstall):
    deleted = []
    with pytest.raises(PlanRefused, match=r"a mirror that Linux 7\.0\.0 .* the image has 6\.12\.1"):
        reinstall("7.0.0", deleted)
    assert not deleted


def test_a_host_whose_mirror_starts_is_drained(reinstall):
    deleted = []
    reinstall("6.12.1", deleted)
    assert deleted
