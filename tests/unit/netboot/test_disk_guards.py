"""The installer makes no mirror that the new system cannot start, and erases no other NVMe namespace."""

import os
import subprocess
from dataclasses import replace

import pytest

from metalswarm.netboot.server.machine import parse_machine
from metalswarm.settings.sections.layout import StorageSpec
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec
from tests.unit.netboot.test_drivers import SCRIPT
from tests.unit.netboot.test_layout import CARDS, DISKS, IMAGE, STORAGE, script

SINGLE = DiskSpec(Amount(exactly=1), DiskKind.NVME)


@pytest.mark.parametrize(
    ("ramdisk", "image", "storage", "refused"),
    [
        ("7.0.0-14-generic", "6.12.122+deb13-amd64", STORAGE, True),
        ("6.19.0", "6.2.0", STORAGE, True),
        ("6.19.0", "", STORAGE, True),
        ("7.0.0", "6.12.1", StorageSpec(SINGLE, DiskSpec(Amount(exactly=2), model="A")), True),
        ("7.0.0", "6.12.1", StorageSpec(SINGLE), False),
        ("7.0.0", "6.19+deb14-amd64", STORAGE, False),
        ("6.18.9", "6.1.0-40-amd64", STORAGE, False),
        ("6.8.0", "", STORAGE, False),
    ],
)
def test_a_mirror_for_an_older_kernel_is_refused_before_writing(ramdisk, image, storage, refused):
    said = script(f"{DISKS}{CARDS}kernel={ramdisk}", replace(IMAGE, kernel=image), storage=storage)
    assert ("cannot start a mirror" in said, "mdadm --create" in said) == (refused, not refused)


def test_the_ramdisk_reports_its_kernel(tmp_path):
    report = subprocess.check_output(["sh", SCRIPT, tmp_path, os.devnull, os.devnull], text=True)
    assert parse_machine(report).kernel == os.uname().release


DISK = """
nvme() {
    case $1 in
    id-ctrl) [ "$fna" ] && printf 'fuses     : 0\\nfna       : %s\\n' "$fna" ;;
    list-ns) for at in $(seq "$namespaces"); do echo "[   $((at - 1))]:0x$at"; done ;;
    esac
}
blkdiscard() { :; }
count_marks() { echo 0; }
report() { echo "$2"; }
erase /dev/nvme99n1
"""


@pytest.mark.parametrize(
    ("fna", "namespaces", "formats"),
    [("0", 2, True), ("0x4", 2, True), ("0x7", 1, True), ("0x1", 2, False), ("0x6", 2, False), ("", 0, False)],
)
def test_an_nvme_format_is_used_only_if_it_spares_other_namespaces(tmp_path, fna, namespaces, formats):
    functions = (SCRIPT.parents[1] / "server/common.sh").read_text().replace("/run/", f"{tmp_path}/")
    said = subprocess.check_output(["sh", "-c", f"fna={fna} namespaces={namespaces}\n{functions}{DISK}"], text=True)
    assert said == f"/dev/nvme99n1 by {'nvme format --ses=2' if formats else 'blkdiscard'}\n"
