"""What every host feature must do. A new feature needs a case here."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from metalswarm.features.network.plan import FILE
from metalswarm.features.plan import FEATURES
from metalswarm.runtime.server.unfinished import Unfinished
from tests.unit.features.machine import FLOATING, KEYS, LOGIN, PORTS, RULES, SWAPPINESS, TUNNEL, ZONE
from tests.unit.features.test_ssh_keys import listing


def pool(**keys):
    return {"pools": {"core": keys}}


@dataclass
class Case:
    """Two values of a feature.

    :ivar has: returns a text of the host that contains its value.
    :ivar by_hand: makes the host differ from the first value.
    :ivar at_creation: a cluster has the feature from its first update, or never.
    """

    edit: Callable
    values: tuple
    has: Callable
    by_hand: Callable
    at_creation: bool = False


def file(path):
    return lambda machine: (machine.read(path) or b"").decode()


UPGRADED, REBOOTED = "/var/lib/metalswarm/upgraded", "/var/lib/metalswarm/reboot.json"
CASES = {
    "ssh_keys": Case(listing, ("alice", "bobby"), file(KEYS), lambda machine: machine.write(KEYS, LOGIN)),
    "timezone": Case(
        lambda value: {"settings": {"timezone": value}},
        ("Europe/Oslo", "Asia/Tokyo"),
        file(ZONE),
        lambda machine: machine.write(ZONE, "UTC"),
    ),
    "firewall": Case(
        lambda value: {"firewall": {"admins": [value]}},
        ("10.77.9.0/24", "fd00:9::/64"),
        file(RULES),
        lambda machine: machine.write(RULES, "other rules"),
    ),
    "closed_ports": Case(
        lambda value: {"closed_ports": {"admins": [value]}},
        ("10.77.9.0/24", "fd00:9::/64"),
        file(PORTS),
        lambda machine: machine.write(PORTS, "other rules"),
    ),
    "private_network": Case(
        lambda value: {"clusters": {"blue": {"private_network": {"mtu": value}, "swarm": {"interface": None}}}},
        (1371, 1372),
        file(TUNNEL),
        lambda machine: machine.write(TUNNEL, file(TUNNEL)(machine).replace("1371", "1280")),
        at_creation=True,
    ),
    "backups": Case(
        lambda value: {"clusters": {"blue": {"backup": {"volumes": {"to": f"rest:https://{value}/"}}}}},
        ("one.example.net", "two.example.net"),
        file("/etc/metalswarm-backup/settings"),
        lambda machine: machine.remove("/etc/systemd/system/metalswarm-backup.timer"),
    ),
    "floating": Case(
        lambda value: {"clusters": {"blue": {"floating": {"address": value, "pools": ["core"]}}}},
        ("10.0.0.100", "10.0.0.101"),
        file(FLOATING[0]),
        lambda machine: machine.write(FLOATING[1], "another script"),
    ),
    "notify": Case(
        lambda value: {"clusters": {"blue": {"managers": ["n2"], "notify": value}}},
        ("chat", "pager"),
        file("/var/lib/metalswarm-notify/settings.json"),
        lambda machine: machine.remove("/etc/systemd/system/metalswarm-notify.timer"),
    ),
    "https": Case(
        lambda value: {
            "clusters": {
                "blue": {"managers": ["n2"], "https": {"email": "ops@example.net", "server": f"https://{value}/"}}
            }
        },
        ("one.example.net", "two.example.net"),
        file("/var/lib/metalswarm-https/settings.json"),
        lambda machine: machine.remove("/etc/systemd/system/metalswarm-https-renew.timer"),
    ),
    "network": Case(
        lambda value: pool(network={"mtu": value}),
        (9000, 4000),
        file(FILE),
        lambda machine: machine.write(FILE, file(FILE)(machine).replace("9000", "1400")),
    ),
    "upgrade": Case(
        lambda value: pool(upgrade=value), ("march", "april"), file(UPGRADED), lambda machine: machine.remove(UPGRADED)
    ),
    "bios": Case(
        lambda value: pool(bios={"AssetTag": value}),
        ("tag-one", "tag-two"),
        lambda machine: machine.bios["AssetTag"],
        lambda machine: machine.bios.update(AssetTag="own"),
    ),
    "reboot": Case(
        lambda value: pool(reboot=value),
        ("march", "april"),
        file(REBOOTED),
        lambda machine: machine.write(REBOOTED, json.dumps({"label": "march", "boot_id": "1"})),
    ),
    "tuning": Case(
        lambda value: {"tuning": {"own": {"sysctl": {"vm.swappiness": value}}}, **pool(tuning="own")},
        (171, 172),
        file(SWAPPINESS),
        lambda machine: machine.write(SWAPPINESS, "33\n"),
    ),
    "images": Case(
        lambda value: {"docker": {"keep_images": value}},
        (171, 172),
        file("/etc/systemd/system/metalswarm-images.service"),
        lambda machine: machine.stopped.add("metalswarm-images.timer"),
    ),
}

# These have no value to edit; see the tests with their names, and test_timer_settings.py.
FIXED = ("watchdog", "one_writer", "oom_protection", "schedules")
CONFIGURABLE = [feature for feature in FEATURES if feature.name not in FIXED]
pytestmark = pytest.mark.parametrize("feature", CONFIGURABLE, ids=lambda feature: feature.name)


@pytest.fixture
def case(feature, stack):
    if CASES[feature.name].at_creation:
        stack.state = {}
    return CASES[feature.name]


def change(stack, case, value):
    """Check that the preview names the value, and that the host has it afterwards."""
    stack.up(case.edit(value))
    assert str(value) in "".join(stack.lines)
    assert str(value) in case.has(stack.machine)
    assert stack.status().ready


def test_a_change_is_announced_and_made_once(stack, machine, feature, case):
    for value in case.values:
        change(stack, case, value)
        assert machine.events.count("drain") == feature.drains
    state, before = stack.state, machine.snapshot()
    stack.refresh()
    assert stack.state == state
    stack.up(case.edit(value))
    assert not stack.lines
    stack.state = {}
    stack.up(case.edit(value))
    assert (machine.snapshot(), stack.done) == (before, []), "not even a lost state repeats it"


def test_drift_is_seen_without_a_change_and_its_repair_is_announced(stack, machine, feature, case):
    change(stack, case, case.values[0])
    case.by_hand(machine)
    before = machine.snapshot()
    assert stack.status().condition == "other settings"
    stack.refresh()
    assert machine.snapshot() == before
    change(stack, case, case.values[0])


@pytest.mark.parametrize("release", ["this one", "0.3"])
def test_the_revert_of_a_failed_update_is_announced(stack, machine, feature, case, release):
    good, bad = case.values
    change(stack, case, good)
    machine.fails = "check" if feature.drains else "end"
    with pytest.raises(Unfinished):
        stack.up(case.edit(bad))
    assert str(bad) in case.has(machine)
    if release == "0.3":
        del stack.state[feature.resource.partition(".")[0]]["tried"]
    change(stack, case, good)


@pytest.mark.parametrize("how", ["edit", "destroy"])
def test_a_removal_leaves_nothing_or_changes_nothing(stack, machine, feature, case, how):
    without = machine.snapshot()
    change(stack, case, case.values[0])
    wanted = without if feature.removable else machine.snapshot()
    stack.up({}, foreseen=not case.at_creation) if how == "edit" else stack.destroy()
    if how == "destroy":
        wanted = {
            path: text for path, text in wanted.items() if not re.search("watchdog|runc|oom|metalswarm-ports", path)
        }
        wanted = {path: content for path, content in wanted.items() if "images" not in path}
    assert machine.snapshot() == wanted


def test_the_state_has_a_value_only_in_its_input_which_pulumi_encrypts_for_a_secret(stack, machine, feature, case):
    change(stack, case, case.values[0])
    case.by_hand(machine)
    stack.refresh()
    machine.fails = "end"
    with pytest.raises(Unfinished):
        stack.up(case.edit(case.values[1]))
    outputs = (item for each in stack.state.values() for item in each.items())
    assert {key for key, value in outputs if any(str(one) in str(value) for one in case.values)} == {feature.key}
