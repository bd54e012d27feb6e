"""The watchdog's script, with messages of Docker 26.1, and its life on a host."""

import subprocess

import pytest

from metalswarm.features.watchdog.plan import SCRIPT

OWN, OTHER = "mkkm6t7888lj9qtj80brg7vhb", "qvg91glgvpo3hskpuchucsdpz"
REFUSAL = 'error="rpc error: code = PermissionDenied desc = Permission denied: node {} was removed from swarm"'
PROGRAMS = f"""
journalctl() {{ cat; }}
systemctl() {{ :; }}
timeout() {{
    shift 4
    case $1 in info) echo {OWN} ;; ps) echo db ;; *) echo "$*" >&2 ;; esac
}}
"""


@pytest.mark.parametrize(
    ("message", "commands"),
    [
        (f'msg="agent: session failed" {REFUSAL.format(OWN)}', ["stop db", "swarm leave --force"]),
        (f'msg="error receiving response" {REFUSAL.format(OWN)}', ["stop db", "swarm leave --force"]),
        (f"{REFUSAL.format(OTHER)} node.id={OWN}", []),
        (f'error="rpc error: code = Unknown desc = The swarm does not have a leader." node.id={OWN}', []),
        (f'error="rpc error: code = Unknown desc = node not found" node.id={OWN}', []),
    ],
    ids=["removed worker", "removed manager", "another node", "no quorum", "swarm from an older backup"],
)
def test_only_the_removal_of_its_own_node_stops_the_tasks(message, commands):
    done = subprocess.run(
        ["sh", "-c", PROGRAMS + SCRIPT.text], input=f"{message}\n", capture_output=True, text=True, check=True
    )
    assert done.stderr.splitlines() == commands


def test_a_member_of_an_earlier_release_gets_it_without_a_drain(stack, machine):
    machine.remove(SCRIPT.installed)
    del stack.state["HostReady"]["revisions"]
    assert stack.status().condition == "other settings"
    stack.up({})
    assert "`watchdog` is updated to revision" in "".join(stack.lines)
    assert (stack.status().ready, machine.events) == (True, [])


def test_a_host_that_leaves_keeps_nothing_of_it(stack, machine):
    assert machine.read(SCRIPT.installed)
    stack.destroy()
    assert not [path for path in machine.snapshot() if "watchdog" in path]
