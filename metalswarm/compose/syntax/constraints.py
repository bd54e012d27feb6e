"""The values of a host that placement constraints can ask for."""

from metalswarm.model.constraints import NODE_LABELS
from metalswarm.model.labels import HOST_LABEL
from metalswarm.settings.spec import HostSpec


def facts_of(host: HostSpec) -> dict[str, str]:
    """Return what constraints can ask for, as far as the settings tell."""
    labels = {f"{NODE_LABELS}{key}": value for key, value in {**host.labels, HOST_LABEL: host.name}.items()}
    role = "manager" if host.is_manager else "worker"
    return {"node.role": role, "node.hostname": host.name, "node.platform.os": "linux", **labels}
