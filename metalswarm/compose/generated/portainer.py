"""The Docker stack `portainer`: the Compose file beside this module, with the values of `manager` in the settings."""

from collections.abc import Mapping
from pathlib import Path

from metalswarm.compose.source import Source
from metalswarm.compose.syntax.names import PORTAINER, PORTAINER_AGENTS
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.spec import ClusterSpec
from metalswarm.settings.values.keys import Path as Place

AGENTS, SERVER = PORTAINER_AGENTS, "portainer_portainer"
"""Names of the services."""

_FILE = Path(__file__).with_name("portainer.yml")
# Source: Portainer's datastore/init.go: RequiredPasswordLength. The server would ask for another one at each login.
_SHORTEST_PASSWORD = 12


def portainer_stack(
    cluster: ClusterSpec, docker: DockerSpec, values: Mapping[str, str], problems: Problems
) -> Source | None:
    """Return the stack. Return None without Portainer, or after adding a problem.

    :param values: secrets by profile.
    """
    wanted = cluster.manager.portainer
    if wanted is None:
        return None
    password, licence = values.get(wanted.password, ""), cluster.manager.key
    place: Place = ("clusters", cluster.name, "manager")
    if len(password.removesuffix("\n")) < _SHORTEST_PASSWORD:
        allowed = f"a secret metalswarm:secret-{wanted.password} with at least {_SHORTEST_PASSWORD} characters"
        problems.add((*place, "password"), "is too short" if password else "has no value", allowed)
        return None
    if licence and licence not in values:
        problems.add((*place, "key"), "has no value", f"the secret metalswarm:secret-{licence}")
        return None
    environment = {
        "DATA_ROOT": docker.data_root,
        "EDITION": "portainer-ee" if licence else "portainer-ce",
        "HOST": wanted.host,
        "REGISTRY": f"{wanted.registry}/" if wanted.registry else "",
        "VERSION": wanted.version,
    }
    files, attached = {_FILE.name: _FILE.read_text(encoding="utf-8")}, {"admin_password": password.encode()}
    # The file does not use the licence key, but a new key is a change of the stack.
    secrets = {"licence": values[licence]} if licence else {}
    return Source(PORTAINER, files, attached, environment=environment, secrets=secrets)
