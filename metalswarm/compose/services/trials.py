"""Trial task of a routed service. A preview decides it with recorded facts, and an update with live ones."""

from metalswarm.actions import Step
from metalswarm.model.service import Service


def plan_trial(
    wanted: Service,
    *,
    is_reached: bool | None = None,
    has_new_container: bool | None = None,
    has_new_ports: bool | None = None,
) -> Step | None:
    """Return the trial of a routed service's next version, or None. A fact is None if it is not known.

    :param is_reached: the proxy reaches its present tasks.
    :param has_new_ports: its next labels name a port that those tasks do not serve.
    """
    # Only a service that starts first has allowed two versions to run at once.
    if not wanted.starts_first or is_reached is False or has_new_container is False:
        return None
    runs = "runs" if is_reached and has_new_container else "may run"
    condition = "" if has_new_ports else " if the port in the labels changes"
    requests = "" if has_new_ports is False else f", and gets all requests{condition}"
    return Step(f"a trial task of service {wanted.name} {runs} first, with its volumes and secrets{requests}")
