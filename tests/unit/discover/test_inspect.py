"""Report of a server that was started once from the network."""

from metalswarm.commands.discover.inspect import hardware_of
from metalswarm.commands.discover.match import Machine

TEXT = """serial=S1
mac=eno1 AA:BB:CC:00:00:01
mac=eno2 AA:BB:CC:00:00:02
disk=nvme0n1|1875385008|0|ACME P5
disk=nvme1n1|1875385008|0|ACME P5
disk=sda|7814037168|1|ACME HDD
cpus=32
memory_kib=131900000
bmc=10.9.1.11"""


def test_the_report_adds_macs_and_hardware_to_what_the_bmc_tells() -> None:
    seen = hardware_of(Machine(maker="ACME", serial="S1", power="off"), TEXT)
    assert (seen.maker, seen.serial) == ("ACME", "S1")
    assert seen.macs == ("aa:bb:cc:00:00:01", "aa:bb:cc:00:00:02")
    assert seen.hardware == (
        "32 processors, 135.1 GB of memory, 2 x nvme 960.2 GB ACME P5, 1 x hdd 4.001 TB ACME HDD, BMC address 10.9.1.11"
    )
