"""Faults that have done no harm yet: certificates that expire soon, and pending fixes of Docker. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from metalswarm.cluster.preview import names_in_short
from metalswarm.docker.spec import EngineStatus, describe_fixes
from metalswarm.model.finding import REFRESH, Cure, Finding, Run, Severity
from metalswarm.pki.expiry import Expiry, expiry_findings
from metalswarm.settings.validate import natural

_INSTALL = Cure(t"run {REFRESH}, which installs them and restarts Docker Engine on each affected host in turn")


def upkeep_of(host: str, expiries: tuple[Expiry, ...], engine: EngineStatus | None) -> Iterator[Finding]:
    """Yield these warnings of one host. Their texts do not name it."""
    yield from expiry_findings(expiries, Severity.WARNING).values()
    if engine and engine.fixes:
        text = f"fixes of Docker's packages are pending: {describe_fixes(engine.fixes)}"
        yield Finding.warning("fixes-pending", f"host {host}", text, _INSTALL)
    if engine and engine.fixes_unknown:
        text = f"pending fixes of Docker's packages are unknown: {engine.fixes_unknown}"
        refresh = Run.on_host(host, "if command -v apt-get; then apt-get update; else dnf makecache; fi")
        yield Finding.warning("fixes-unknown", f"host {host}", text, Cure("run ", refresh))


def merged(by_host: Mapping[str, tuple[Finding, ...]]) -> Iterator[Finding]:
    """Yield one fault of the fleet for all hosts that have the same warning."""
    hosts: dict[Finding, list[str]] = {}
    for name in sorted(by_host, key=natural):
        for warning in by_host[name]:
            hosts.setdefault(replace(warning, subject=""), []).append(name)
    for warning, names in hosts.items():
        subject = f"host{'s' * (len(names) > 1)} {', '.join(names)}"
        yield Finding.fault(warning.code, subject, f"{names_in_short(names)}: {warning.text}", warning.cure)
