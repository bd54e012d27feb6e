"""Faults that have done no harm yet: certificates that expire soon, and pending fixes of Docker. No I/O."""

from collections.abc import Iterator, Mapping

from metalswarm.advice import Problem, on_host
from metalswarm.cluster.preview import names_in_short
from metalswarm.docker.spec import EngineStatus, describe_fixes
from metalswarm.pki.expiry import Expiry
from metalswarm.settings.validate import natural

_INSTALL = "run `pulumi up --refresh`, which installs them and restarts Docker Engine on each affected host in turn"


def upkeep_of(host: str, expiries: tuple[Expiry, ...], engine: EngineStatus | None) -> Iterator[Problem]:
    """Yield these faults of one host, without its name."""
    yield from (Problem(str(one), one.next_step) for one in expiries if one.soon)
    if engine and engine.fixes:
        yield Problem(f"fixes of Docker's packages are pending: {describe_fixes(engine.fixes)}", _INSTALL)
    if engine and engine.fixes_unknown:
        refresh = on_host(host, "if command -v apt-get; then apt-get update; else dnf makecache; fi")
        yield Problem(f"pending fixes of Docker's packages are unknown: {engine.fixes_unknown}", f"run {refresh}")


def merged(by_host: Mapping[str, tuple[Problem, ...]]) -> tuple[Problem, ...]:
    """Return one problem for all hosts that have the same."""
    hosts: dict[Problem, list[str]] = {}
    for name in sorted(by_host, key=natural):
        for problem in by_host[name]:
            hosts.setdefault(problem, []).append(name)
    return tuple(Problem(f"{names_in_short(names)}: {one.what}", one.next_step) for one, names in hosts.items())
