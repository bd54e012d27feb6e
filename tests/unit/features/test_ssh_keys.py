"""`ssh_keys` revokes what it has listed, and nothing else. `tests/lab/test_security.py` has a real sshd."""

from functools import reduce

import asyncssh
import pytest

from metalswarm.cluster.fleet_plan import FleetPlan
from metalswarm.commands.doctor.keys import check_keys
from metalswarm.errors import MetalError, SettingsError
from metalswarm.features.ssh_keys.plan import bare_key
from metalswarm.features.ssh_keys.revoked import describe_skipped, with_revocations
from metalswarm.model.finding import Severity
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.settings.codec import encode
from tests.unit.features.machine import KEYS, LOGIN, OTHER_ACCOUNT
from tests.unit.previewing import PROVIDERS
from tests.unit.small_fleet import OWNER, document, small_fleet


def new_key(kind="ssh-ed25519"):
    return asyncssh.generate_private_key(kind).export_public_key().decode().strip()


PEOPLE = {name: new_key() for name in ("alice", "bobby", "carol")} | {"login": LOGIN}


def listing(*names):
    return {"ssh_keys": {name: PEOPLE[name] for name in names}}


def admitted(machine):
    text = b"".join(filter(None, machine.read_all(KEYS, f"{KEYS}2"))).decode()
    return {name for name, key in PEOPLE.items() if key in text}


@pytest.mark.parametrize("lost", ["nothing", "state", "record"])
def test_a_key_is_revoked_in_every_file_and_other_lines_stay(stack, machine, told, lost):
    own = f'# backups\ncommand="echo \\"a b\\"",no-pty {PEOPLE["carol"]} nightly backup\n{LOGIN}'
    machine.write(KEYS, f'from="10.0.0.9" {PEOPLE["bobby"]} laptop\r\n{own}')
    machine.write(f"{KEYS}2", f"{PEOPLE['bobby']}\n")
    stack.up(listing("alice", "bobby"))
    assert told.warnings[-1].endswith(f"stay valid: ssh-ed25519 ...{PEOPLE['carol'][-8:]} nightly backup")
    if lost == "state":
        stack.state = {}
    if lost == "record":
        machine.remove("/var/lib/metalswarm/ssh-keys.root")
    stack.up(listing("alice"))
    assert "revokes" in stack.lines[0]
    assert machine.read_all(KEYS, f"{KEYS}2") == [f"{own}\n{PEOPLE['alice']} alice\n".encode(), b""]


def test_a_revoked_key_that_returns_is_drift(stack, machine):
    stack.up(listing("login", "bobby"))
    stack.up(listing("login"))
    machine.write(f"{KEYS}2", PEOPLE["bobby"])
    assert "SSH key bobby: authorized, but no longer" in stack.status().cause
    stack.refresh()
    stack.up(listing("login"))
    assert admitted(machine) == {"login"}


@pytest.mark.parametrize(("name", "said"), [("login", "still has it"), ("bobby", "authorized again")])
def test_the_key_that_logs_in_stays(stack, machine, name, said):
    stack.up(listing("alice", name))
    machine.fails = "login"
    with pytest.raises((Unfinished, MetalError), match=said):
        stack.up(listing("alice"))
    assert admitted(machine) == {"alice", "login", name}


@pytest.mark.parametrize("kind", ["ssh-ed25519", "ssh-rsa", "ecdsa-sha2-nistp256"])
def test_only_a_whole_public_key_is_accepted(kind):
    key = new_key(kind)
    assert bare_key(f"{key} alice at home\n") == key
    assert bare_key(f"cert-authority {key}") == f"cert-authority {key}"
    assert not any(map(bare_key, (key[:-8], key[:-1], f"{key}\n{key}", f"no-pty {key}", f"# {key}", "~/key.pub")))


def test_a_private_key_is_refused_and_not_shown(stack):
    private = asyncssh.generate_private_key("ssh-ed25519").export_private_key().decode()
    with pytest.raises(SettingsError, match=r"ssh_keys.alice.*is no public SSH key") as refused:
        stack.up({"ssh_keys": {"alice": private}})
    assert "OPENSSH" not in str(refused.value)


def test_a_listed_key_that_is_a_ca_on_the_host_is_refused(stack, machine):
    machine.write(f"{KEYS}2", f"cert-authority {PEOPLE['bobby']}")
    with pytest.raises((Unfinished, MetalError), match="bobby has `cert-authority` only"):
        stack.up(listing("login", "bobby"))


def test_a_key_with_two_names_is_refused(stack):
    with pytest.raises(SettingsError, match="under another name too"):
        stack.up({"ssh_keys": {"one": LOGIN, "two": LOGIN}})


@pytest.mark.parametrize(("options", "cure"), [("", "list them under"), ('from="10.0.0.9" ', "delete its line from")])
def test_doctor_does_not_advise_to_list_a_key_that_has_options(stack, machine, monkeypatch, options, cure):
    monkeypatch.setattr("metalswarm.commands.doctor.keys.profile_keys", lambda *_: [LOGIN.split()[1]])
    machine.write(KEYS, f"{LOGIN}\n{options}{PEOPLE['bobby']} laptop\n")
    (other,) = check_keys(process.ctx(OWNER), machine)
    advice = other.next_step()
    assert (other.code, other.severity) == ("other-keys", Severity.WARNING)
    assert cure in advice
    assert ("list them under" in advice) is not bool(options)


def test_a_key_is_revoked_in_other_accounts_whose_own_keys_are_named(stack, machine, told):
    machine.write(OTHER_ACCOUNT, f"{PEOPLE['bobby']}\n{PEOPLE['carol']}\n")
    stack.up(listing("login", "bobby"))
    assert told.warnings[-1].endswith(f"stay valid: ssh-ed25519 ...{PEOPLE['carol'][-8:]} in {OTHER_ACCOUNT}")
    stack.up(listing("login"))
    assert machine.read(OTHER_ACCOUNT).decode() == f"{PEOPLE['carol']}\n"

    machine.write(OTHER_ACCOUNT, PEOPLE["bobby"])
    assert OTHER_ACCOUNT in stack.status().cause
    revoked = check_keys(process.ctx(OWNER), machine)[0]
    assert (revoked.code, revoked.severity) == ("revoked-keys", Severity.FAULT)
    assert revoked.text.endswith(f"bobby in {OTHER_ACCOUNT}")


def test_an_update_fails_if_the_key_is_back_afterwards(stack, machine, monkeypatch):
    stack.up(listing("login", "bobby"))
    monkeypatch.setattr(
        "metalswarm.features.ssh_keys.host.log_in_again", lambda *_: machine.write(OTHER_ACCOUNT, PEOPLE["bobby"])
    )
    with pytest.raises(Unfinished, match=f"bobby in {OTHER_ACCOUNT}"):
        stack.up(listing("login"))


def plans(root, *edits, **facts):
    return [FleetPlan.of(small_fleet(root, document() | edit, **facts)) for edit in edits]


def test_a_host_that_joins_later_loses_the_keys_that_the_stack_has_revoked(stack, machine, told, tmp_path, monkeypatch):
    inputs = {}
    for plan in plans(tmp_path, listing("login", "bobby"), listing("login"), listing("login", "alice")):
        inputs = PROVIDERS["FleetPlan"].check(inputs, {"owner": OWNER, **encode(plan)}).inputs
    resources = [{"type": "pulumi-python:dynamic/metalswarm:FleetPlan", "inputs": inputs}]
    state = {"deployment": {"resources": resources}}
    monkeypatch.setattr("metalswarm.runtime.command.saved_state.read_state", lambda _: state)
    machine.write(f"{KEYS}2", PEOPLE["bobby"])
    stack.state = {}
    stack.up(listing("login", "alice"))
    assert (admitted(machine), told.warnings) == ({"login", "alice"}, [])


@pytest.mark.parametrize(
    ("edits", "revoked"),
    [([listing("alice"), {}], ["bobby"]), ([listing("alice"), listing("alice", "bobby")], []), ([{}], [])],
)
def test_a_revocation_lasts_until_the_key_is_listed_again(tmp_path, edits, revoked):
    last = reduce(with_revocations, plans(tmp_path, listing("alice", "bobby"), *edits))
    assert [*last.revoked_keys.values()] == revoked


@pytest.mark.parametrize(
    ("names", "said"),
    [(["alice"], ["bobby may stay valid"]), (["alice", "bobby", "carol"], ["not changed"]), (["alice", "bobby"], [])],
)
def test_the_preview_names_the_hosts_that_are_skipped(tmp_path, names, said):
    hold = {"hosts": {"n2": {"hold": "new disks"}}}
    old, new = plans(tmp_path, listing("alice", "bobby"), listing(*names) | hold)
    skipped = "n2 (on hold or lost); n4 (powered off); n5 (in no pool)"
    assert [*describe_skipped(old, with_revocations(old, new))] == [f"SSH keys: {text} on {skipped}" for text in said]


def test_a_key_is_revoked_in_an_account_that_its_directory_service_does_not_list(stack, machine):
    machine.write("/home/remote/keys", f"{PEOPLE['bobby']}\n")
    machine.write("/home/lost+found/file", "")
    stack.up(listing("login", "bobby"))
    stack.up(listing("login"))
    assert machine.read("/home/remote/keys") == b""
