"""The lines of a preview about published ports that pass from one service to another."""

from collections.abc import Iterator

from metalswarm.actions import Step, Verb, named
from metalswarm.compose.previews.changes import Plans


def describe_handovers(last: Plans, now: Plans) -> Iterator[Step]:
    before, after = _publishers(last), _publishers(now)
    for port in sorted(before.keys() & after.keys()):
        givers, heirs = sorted(before[port] - after[port]), sorted(after[port] - before[port])
        if givers and heirs:
            text = f"port {port} is closed while it passes from service {', '.join(givers)} to {', '.join(heirs)}"
            yield Step(text, may=named(givers, Verb.UPDATE_SERVICE, Verb.OUTAGE))


def _publishers(plans: Plans) -> dict[str, set[str]]:
    """Return the services that publish each port. A plan writes a port as `80:8000/tcp in host mode`."""
    services: dict[str, set[str]] = {}
    for plan in plans.values():
        for name, service in plan.get("services", {}).items():
            for text in service.get("ports", ()):
                if (number := text.partition(":")[0]).isdigit() and ":" in text:
                    services.setdefault(f"{number}/udp" if "/udp" in text else number, set()).add(name)
    return services
