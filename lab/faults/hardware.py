"""Parts of a lab's server and their faults, which its BMC shows over IPMI and Redfish."""

from lab.faults.rules import Action, ActiveFaults

POWER_SUPPLY, DISK, FIRMWARE = "part:power supply", "part:disk", "part:firmware"


def is_faulty(faults: ActiveFaults, part: str) -> bool:
    """Check for a fault of a part. It is not counted, because only the IPMI program may write the counts."""
    return faults.find(part, Action.BREAK) is not None
