"""Comments and messages that `metalswarm adopt` writes."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from metalswarm.commands.adopt.observe import ClusterState
from metalswarm.commands.adopt.settings import Adopted
from metalswarm.settings.secrets.credentials import setup_commands
from metalswarm.ssh.host_key import fingerprint


def remarks(found: Adopted) -> list[str]:
    """Return the comments at the top of both files."""
    source = "a running cluster of this stack" if found.ours else "a running swarm that was created by hand"
    return [f"Written by `metalswarm adopt` from {source}.", *(f"To do: {line}" for line in found.fill_in)]


def report_text(
    state: ClusterState,
    found: Adopted,
    *,
    stack: str,
    files: tuple[Path, Path],
    key: Path,
    profile: str,
    first: Sequence[str] = (),
) -> str:
    """Return the summary that the command prints.

    :param files: the stack file and the inventory file.
    :param key: the private key that was used.
    :param first: commands that complete the project.
    """
    managers = sum(host.node.manager for host in state.hosts)
    whose = "of this stack" if found.ours else "created by hand"
    lines = [
        f"swarm {state.swarm.id}, {whose}: {managers} managers, {len(state.hosts) - managers} workers",
        *(f"  {host.node.name}: {_host(host.address, host.host_key, host.unreached)}" for host in state.hosts),
        *(f"wrote {path}" for path in files),
    ]
    if found.notes:
        lines += ["", "Notes:", *(f"  {line}" for line in found.notes)]
    if found.fill_in:
        lines += ["", "To do:", *(f"  {line}" for line in found.fill_in)]
    create, seed, *others = setup_commands(stack, ["seed", f"ssh-{profile}", *found.secrets], key=shlex.quote(str(key)))
    if found.ours:
        seed = "pulumi config set --secret metalswarm:seed # the cluster's original seed"
    lines += [
        "",
        "Next:",
        *(f"  {command}" for command in (*first, create, seed, *others)),
        f"  metalswarm validate {' '.join(shlex.quote(str(path)) for path in files)}",
        "  pulumi preview # must show only creates",
        "  pulumi up # restarts nothing",
    ]
    return "\n".join(lines)


def _host(address: str, host_key: str, unreached: str) -> str:
    if unreached:
        return f"not reached: {unreached}"
    return f"{address}, host key {fingerprint(host_key)} (first contact, please compare)"
