"""`metalswarm known_hosts` prints the SSH host keys that a stack has pinned, for OpenSSH's file of that name."""

import sys

import typer

from metalswarm.cli.arguments import StackName
lazy from metalswarm.project import stack as stacks

app = typer.Typer(help="Print the hosts' SSH keys for ~/.ssh/known_hosts.")


@app.callback(invoke_without_command=True)
def known_hosts(stack: StackName = None) -> None:
    """Print one line for each host that the last update has reached."""
    found = stacks.Stack(stack)
    state = found.state()
    fleet, _ = stacks.open_stack(found.name)
    for host, key in state.host_keys.items():
        if facts := fleet.facts(host):
            access = facts.access
            where = access.login_address if access.port == 22 else f"[{access.login_address}]:{access.port}"
            sys.stdout.write(f"{access.host},{where} {key}\n")
