"""A manager that is to lose its role. An update changes its features long before it demotes it."""

from typing import Any

from metalswarm.features.contract import OnHost

# A request to its socket would start a stopped engine.
_MANAGES = """
systemctl --quiet is-active docker.service || exit 0
DOCKER_HOST=unix:///var/run/docker.sock docker info --format '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}'
"""


class Postponed(dict[str, set[str]]):
    """The features that wait for a demotion in this run, by host. The configuration does not name all of them."""


def postpone_until_demotion(step: OnHost[Any, Any]) -> bool:
    """Return True if the host still works as a manager, so that the change is left to `after_demotion`."""
    wanted, name = step.ctx.fleet.hosts.get(step.host), step.change.feature.name
    if wanted is None or wanted.is_manager or step.ssh.script(_MANAGES, check=False).stdout.strip() != "active true":
        return False
    step.ctx.shared(Postponed).setdefault(step.host, set()).add(name)
    step.ctx.run.progress(f"{step.host}: the change of `{name}` takes effect after its demotion")
    return True
