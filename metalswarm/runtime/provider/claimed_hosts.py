"""Servers that other stacks of the project use, as far as their stack files tell."""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from metalswarm.settings.spec import Fleet


def find_claims(fleet: Fleet, hosts: Collection[str], root: Path) -> dict[str, str]:
    """Return the name of the other stack file for each of these hosts that it has in a pool.

    :param root: the project's folder.
    """
    paths = sorted(root.glob("Pulumi.*.y*ml"))
    if not hosts or len(paths) < 2:
        return {}
    from metalswarm.settings.validate import claimed_twice, validate_files

    stack = fleet.owner.rpartition("/")[2]
    claims = {}
    for checked in validate_files(paths)[0]:
        if checked.fleet is None or checked.fleet.owner.rpartition("/")[2] == stack:
            continue
        for name in fleet.hosts.keys() & {*hosts}:
            alone = replace(fleet, hosts={name: fleet.hosts[name]})
            if claimed_twice({checked.path.name: checked.fleet, stack: alone}):
                claims[name] = checked.path.name
    return claims
