from dataclasses import replace

import pytest

from metalswarm.host.facts import Disk, Facts, FileSystem, Skew
from metalswarm.host.hardware import Nic
from metalswarm.host.plan import hardware, requirements, shortfalls
from metalswarm.host.spec import ReadySpec
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec, Expectations, NicSpec

GB = 10**9
NVME = Disk("nvme0n1", 960_197_124_096, DiskKind.NVME, "SAMSUNG MZQL2960", ("nvme-eui.36", "wwn-0x50"))
FACTS = Facts(
    machine_id="m1", boot_id="b1", os_id="debian", os_version="12", family="debian", kernel="6.1.0-30-amd64",
    arch="x86_64", cpus=16, memory=66_000 * 2**20, serial="S1", uuid=None, macs={}, clock=0.0, addresses=(),
    fitted=64 * 2**30,
    disks=(NVME, replace(NVME, name="nvme1n1", ids=()), Disk("sda", 4000 * GB, DiskKind.HDD, "ST4000NM")),
    nics=(Nic("eno1", "aa:bb:cc:00:00:01", 25_000), Nic("eno2", "aa:bb:cc:00:00:02")),
)  # fmt: skip


def of(**expect: object) -> ReadySpec:
    return ReadySpec(
        "n1", "shop/prod", (), 5.0, 1, 2**29, expect=Expectations(**expect), generation=1, incarnation="g1"
    )  # type: ignore[arg-type]


def differences(spec: ReadySpec, facts: Facts) -> tuple[str, ...]:
    return tuple(map(str, shortfalls(spec, facts, Skew(0.0, 0.0))))


@pytest.mark.parametrize(
    "expect",
    [{}, {"cpus": Amount(exactly=16)}, {"cpus": Amount(at_least=8, at_most=16)}, {"memory": Amount(exactly=64 * 2**30)},
     {"kernel": ("5.*", "6.1.*")}, {"disks": (DiskSpec(Amount(exactly=3)),)},
     {"disks": (DiskSpec(Amount(exactly=2), DiskKind.NVME, Amount(exactly=960 * GB), "samsung*"),
                DiskSpec(Amount(exactly=1), DiskKind.HDD, Amount(at_least=4000 * GB)))},
     {"disks": (DiskSpec(id="wwn-0x50*"),)}, {"disks": (DiskSpec(Amount(exactly=0), DiskKind.SSD),)},
     {"nics": (NicSpec(Amount(exactly=2), name="eno*"), NicSpec(speed=Amount(at_least=10_000)))},
     {"nics": (NicSpec(mac="aa:bb:cc:00:00:02"),)}],
)  # fmt: skip
def test_what_is_as_expected_passes(expect: dict[str, object]) -> None:
    assert differences(of(**expect), FACTS) == ()


@pytest.mark.parametrize(
    ("expect", "line"),
    [({"cpus": Amount(exactly=32)}, "processors: 16; required: exactly 32"),
     ({"cpus": Amount(at_least=4, at_most=8)}, "processors: 16; required: at least 4 and at most 8"),
     # One of 24 memory modules has failed.
     ({"memory": Amount(exactly=64 * 2**30 * 24 // 23)}, "memory: 64 GiB; required: exactly 71.71 GB"),
     ({"kernel": ("5.*", "6.2.*")}, "kernel: 6.1.0-30-amd64; allowed: 5.*, 6.2.*"),
     ({"disks": (DiskSpec(Amount(exactly=3), DiskKind.NVME, Amount(exactly=960 * GB)),)},
      "nvme of exactly 960 GB: 2 found; required: exactly 3 (present: nvme0n1 nvme 960.2 GB SAMSUNG MZQL2960 "
      "(id nvme-eui.36), nvme1n1 nvme 960.2 GB SAMSUNG MZQL2960, sda hdd 4 TB ST4000NM)"),
     ({"nics": (NicSpec(Amount(exactly=2), speed=Amount(exactly=25_000), name="eno*"),)},
      "eno* with link speed exactly 25 Gb/s: 1 found; required: exactly 2 (present: eno1 25 Gb/s, eno2 without link)")],
)  # fmt: skip
def test_what_is_not_names_expected_and_found(expect: dict[str, object], line: str) -> None:
    assert differences(of(**expect), FACTS) == (line,)


def test_where_only_the_kernels_share_of_memory_is_told_it_is_allowed_for() -> None:
    spec, kernels = of(memory=Amount(exactly=64 * 2**30)), 62 * 2**30
    assert differences(spec, replace(FACTS, fitted=None, memory=kernels)) == ()
    assert differences(spec, replace(FACTS, fitted=kernels)) != ()
    assert differences(spec, replace(FACTS, fitted=None, memory=56 * 2**30)) != ()


def test_a_disk_that_cannot_be_written_to_is_named() -> None:
    (line,) = differences(of(), replace(FACTS, read_only=("/etc", "/var/lib")))
    assert line == "cannot write to /etc, /var/lib: the file system is read-only"


@pytest.mark.parametrize(
    ("found", "lines"),
    [(FileSystem("/", 2**30, 10_000), []), (FileSystem("/", 2**40, None), []),
     (FileSystem("/", 0, 10_000), ["free space on /: 0 bytes; required: at least 1 GiB"]),
     (FileSystem("/srv", 900 * 2**20 + 5, 7),
      ["free space on /srv: 900 MiB; required: at least 1 GiB", "free inodes on /srv: 7; required: at least 10000"])],
)  # fmt: skip
def test_a_file_system_that_fills_up_is_named(found: FileSystem, lines: list[str]) -> None:
    assert list(differences(of(), replace(FACTS, file_systems=(FileSystem("/home", 2**50, 10**6), found)))) == lines


def test_the_report_holds_nothing_that_another_boot_gives_out_otherwise() -> None:
    swapped = replace(
        FACTS,
        disks=(replace(FACTS.disks[2], name="sdb"), *FACTS.disks[:2]),
        nics=tuple(replace(nic, speed=None) for nic in FACTS.nics),
        kernel="6.1.0-31-amd64",
    )
    assert (
        hardware(swapped)
        == hardware(FACTS)
        == {
            "cpus": 16,
            "memory": "64 GiB",
            "disks": ["1 x hdd 4 TB ST4000NM", "2 x nvme 960.2 GB SAMSUNG MZQL2960"],
            "nics": ["eno1 aa:bb:cc:00:00:01", "eno2 aa:bb:cc:00:00:02"],
        }
    )


def test_what_was_asked_is_told_in_words() -> None:
    spec = replace(of(cpus=Amount(exactly=16), nics=(NicSpec(name="eno*"),)), os=("debian-12",))
    assert requirements(spec) == (
        "release debian-12", "processors exactly 16", "memory at least 512 MiB", "eno*: at least 1",
        "free space 1 GiB, 10000 inodes", "clock within 5 s",
    )  # fmt: skip
