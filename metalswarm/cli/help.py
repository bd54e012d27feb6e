"""The commands with their groups, summaries and examples, and the format of `--help`."""

from collections.abc import Collection
from typing import Any

GROUPS = {
    "Set up": {
        "init": "Create a project and its first configuration",
        "discover": "Find BMCs and write them to the inventory",
        "adopt": "Write the configuration of a running swarm",
        "validate": "Check configuration files",
        "schema": "Print the JSON schema of the configuration",
    },
    "Change the configuration": {
        "plan": "Show what `pulumi up` would do",
        "scale": "Resize a pool",
        "heal": "Replace dead hosts with spare ones",
        "ci": "Run a CI step for several stacks",
    },
    "Inspect": {
        "status": "Show the state of hosts and services",
        "report": "Write the status as a web page",
        "doctor": "Diagnose BMCs and hosts",
        "measure": "Benchmark hosts",
    },
    "Applications": {
        "ps": "List containers with host, CPU and memory",
        "logs": "Print the output of services",
        "exec": "Run a command in a running container",
        "run": "Run a command in a new container of a service",
    },
    "Connect": {
        "context": "Create a Docker context for a cluster",
        "ssh": "Open a shell or run a command on a host",
        "console": "Open the serial console of a server",
        "consul": "Print the variables for Consul's CLI",
        "known_hosts": "Print the SSH host keys of the stack",
    },
    "Maintain": {
        "image": "Send images to hosts without a registry",
        "volume": "List, back up and restore volumes",
        "power": "Switch the power of a server in an emergency",
        "bmc": "Change BMC passwords",
        "backup": "Back up a cluster's Consul and Swarm state",
        "restore": "Restore a cluster from a backup",
        "recover": "Recover a cluster that has lost its quorum",
    },
    "Try it": {
        "demo": "Run a swarm on virtual servers",
        "lab": "Control the virtual servers",
    },
}

EXAMPLES = (
    "adopt ssh://root@10.0.0.11 --stack prod --cluster blue",
    "backup blue",
    "bmc password n1 n2 --to new",
    "ci preview prod",
    "console n4",
    "consul blue",
    "context blue",
    "demo down",
    "demo up",
    "discover 10.0.1.0/24 --credentials default --write inventory/prod.yaml",
    "doctor n4",
    "exec web sh",
    "heal --pull-request",
    "image push shop:1.4",
    "image remove shop:1.3",
    "init n1=10.0.0.11,bmc=10.0.1.11 --cluster blue",
    "known_hosts --stack prod",
    "lab boot n1 pxe",
    "lab cable n1 out",
    "lab down",
    "lab fault n1 disk-full",
    "lab insert n1 disk-1",
    "lab install",
    "lab kill n1",
    "lab plug n1",
    "lab power n1 on",
    "lab pull n1 disk-1",
    "lab reset-counter n1",
    "lab status",
    "lab unplug n1",
    "lab up",
    "logs --follow --tail 100 web",
    "measure n4 n5",
    "plan --markdown",
    "power n4 cycle",
    "power n4 status",
    "ps --all web",
    "recover blue --dead n2 --dead n3",
    "report --output prod.html",
    "restore blue",
    "restore blue swarm.backup",
    "run web ./manage.py migrate",
    "scale web +2",
    "schema --write schema",
    "ssh n4 'systemctl status docker'",
    "status --watch",
    "validate Pulumi.prod.yaml",
    "volume ls shop_data",
    "volume prune --dry-run",
    "volume purge n4",
    "volume accept n4 --stack staging",
    "volume backup shop_data",
    "volume snapshots shop_data",
    "volume restore shop_data --time latest",
    "volume password",
)


def write_commands(formatter: Any, offered: Collection[str]) -> None:
    """List the commands by task, without importing them."""
    width = max(map(len, offered))
    for title, commands in GROUPS.items():
        if rows := [(name.ljust(width), summary) for name, summary in commands.items() if name in offered]:
            with formatter.section(title):
                formatter.write_dl(rows)


def prepare_help(command: Any, path: str) -> None:
    """Give a command and its subcommands plain help with examples.

    :param path: its name, without `metalswarm`.
    """
    command.rich_markup_mode = None
    examples = [f"metalswarm {example}" for example in EXAMPLES if f"{example} ".startswith(f"{path} ")][:2]
    # A paragraph that begins with a backspace is not wrapped.
    command.epilog = "\n".join(
        ["\b", "Examples:" if len(examples) > 1 else "Example:", *(f"  {one}" for one in examples)]
    )
    for name, below in getattr(command, "commands", {}).items():
        prepare_help(below, f"{path} {name}")
