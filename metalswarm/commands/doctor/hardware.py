"""Evaluation of a server's hardware health, and of firmware versions within a model. No I/O."""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from metalswarm.bmc.interface import Health, Part
from metalswarm.cluster.preview import names_in_short
from metalswarm.cluster.verdict import Check
from metalswarm.commands.doctor.codes import ignoring, in_one_line
from metalswarm.commands.doctor.report import BmcStatus, HardwareStatus, Machine
from metalswarm.model.finding import Cure, Finding, Look, Run
from metalswarm.settings.validate import natural


def hardware_check(seen: HardwareStatus | None) -> Check:
    """Return the cell of the hardware, as it looks without a fault. Missing or unreadable sensors are no fault.

    :param seen: None if the BMC was not asked.
    """
    if seen is None:
        return Check("-")
    if seen.health is None:
        return Check("unknown", None, in_one_line(seen.trouble)) if seen.trouble else Check("no sensors")
    if seen.health is Health.OK and seen.trouble:
        return Check(seen.health.value, None, f"some parts could not be read: {in_one_line(seen.trouble)}")
    return Check(seen.health.value, True)


def hardware_findings(machine: Machine, seen: HardwareStatus | None) -> Iterator[Finding]:
    """Yield one finding for all failing parts."""
    if seen is None or seen.health in (None, Health.OK):
        return
    host, code = machine.host, f"hardware-{seen.health}"
    parts = "; ".join(map(_described, seen.parts)) or "the BMC names no part"
    incomplete = f". More details could not be read: {in_one_line(seen.trouble)}" if seen.trouble else ""
    names = names_in_short(list(dict.fromkeys(part.name for part in seen.parts)))
    repair = Look(
        f"repair or replace the failing hardware of {host}: {names}"
        if names
        else f"look for the failing part on the web page of the BMC at {machine.bmc}, and repair or replace it"
    )
    remark = (
        t". If {host} is in service, {Run('metalswarm heal', host)} replaces it with a free server. To accept the "
        t"fault, run {ignoring(code)}"
    )
    text = f"its hardware health is {seen.health}: {parts}{incomplete}"
    yield Finding.fault(code, machine.subject, text, Cure(repair, remark=remark))


def _described(part: Part) -> str:
    return f"{part.name} ({part.detail})" if part.detail else part.name


def version_findings(bmcs: Mapping[str, BmcStatus | None]) -> Iterator[tuple[str, Finding]]:
    """Yield the hosts whose BIOS or BMC version is not the most common one of their model.

    If several versions are equally common, all their hosts are named.

    :param bmcs: by host.
    """
    # IPMI and Redfish write the same version differently.
    groups: dict[tuple[str, str, str], dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for host in sorted(bmcs, key=natural):
        bmc = bmcs[host]
        if bmc and bmc.hardware and (seen := bmc.hardware.versions) and seen.model:
            for firmware, version in (("BIOS", seen.bios), ("BMC", seen.bmc)):
                if version:
                    groups[bmc.protocol, seen.model, firmware][version].append(host)
    for (_, model, firmware), versions in groups.items():
        for version, hosts in versions.items():
            others = {other: names for other, names in versions.items() if other != version}
            if any(len(names) >= len(hosts) for names in others.values()):
                yield from ((host, _differs(host, model, firmware, version, others)) for host in hosts)


def _differs(host: str, model: str, firmware: str, version: str, others: Mapping[str, list[str]]) -> Finding:
    code = f"{firmware.lower()}-version"
    listed = "; ".join(f"{other} on {names_in_short(names)}" for other, names in others.items())
    text = f"its {firmware} version {version} differs from other servers of the model {model}: {listed}"
    cure = Cure(
        Look(f"install the same {firmware} version on {host} and the other servers, with the vendor's update tool"),
        remark=t". To accept the difference, run {ignoring(code)}",
    )
    return Finding.fault(code, f"host {host}", text, cure)
