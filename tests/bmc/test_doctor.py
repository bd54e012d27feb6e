"""BMCs that are well, shut, silent, slow to keep what they are told: looked at for real, on loopback."""

import os
import socket
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from lab.bmc.responder import Responder
from lab.bmc.session import Behaviour
from lab.faults.kinds import kind_named
from lab.redfish.http import make_certificate
from lab.redfish.responder import Responder as RedfishResponder
from metalswarm.bmc.password_journal import Records
from metalswarm.commands.doctor.examine import examine
from metalswarm.commands.doctor.report import CHECKS, Examination
from metalswarm.context import Context
from metalswarm.errors import SettingsError
from metalswarm.settings.access import Access, BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.spec import Fleet, HostFacts, HostSpec, OnLeave, PowerState, Purpose, ReadyFloors
from metalswarm.stored.bmc_passwords import Change, Phase, spell
from metalswarm.wait import Run
from tests.bmc.faults import BlackHole
from tests.waiting import wait_for

USER, PASSWORD = "admin", "s3cret-of-test"
PERSISTENT_PXE = bytes.fromhex("c004000000")
ONCE_PXE = bytes.fromhex("8004000000")


def host(name: str, bmc: BmcAddress | None, **facts: object) -> HostSpec:
    known: dict[str, object] = {
        "name": name,
        # Nothing listens there, which is told at once.
        "access": Access(name, "127.0.0.1", 1, "root", "none", sudo=False),
        "bmc": bmc,
        "serial": None,
        "uuid": None,
        "macs": (),
        "rack": None,
        "hold": None,
        "lost": False,
        "protected": False,
        "blank": False,
    }
    return HostSpec(
        **known | facts,  # type: ignore[arg-type]
        generation=1,
        purpose=Purpose.FREE,
        pool="spare",
        power=PowerState.ON,
        cluster=None,
        is_manager=False,
        is_consul_server=False,
        is_container_manager=False,
        labels={},
        on_leave=OnLeave.KEEP,
        on_destroy=OnLeave.KEEP,
        max_unavailable=1,
    )


class Rack:
    """A few hosts and what examines them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.hosts: dict[str, HostSpec] = {}
        self.unmanaged: dict[str, HostFacts] = {}
        self.responders: dict[str, Responder] = {}
        self.limits = Limits()
        self.config = {f"metalswarm:bmc-{USER}": f"{USER}:{PASSWORD}"}

    def add(self, name: str, *, profile: str = USER, **behaviour: object) -> Responder:
        """A host that is off, with a small BMC."""
        responder = self.responders[name] = Responder(USER, PASSWORD, Behaviour(**behaviour))  # type: ignore[arg-type]
        self.put(name, responder.address, responder.port, profile)
        return responder

    def put(self, name: str, address: str, port: int, profile: str = USER, **facts: object) -> None:
        self.hosts[name] = host(name, BmcAddress(name, address, port, BmcProtocol.IPMI, profile), **facts)

    def changed(self, name: str, phase: Phase, *, before: str, after: str) -> None:
        """A record of a change of the BMC's password, as a run leaves it."""
        bmc = self.hosts[name].bmc
        assert bmc
        change = Change(spell(bmc), before, after, phase, since="2027-01-01T00:00:00+00:00")
        Records(self.folder / ".metalswarm" / "ledger" / "doctor.tests" / "bmc").write(bmc, change)

    def examine(self, *names: str, run: Run | None = None, seconds: float = 4) -> dict[str, Examination]:
        deadlines = Deadlines(bmc=seconds)
        fleet = Fleet(
            "doctor/tests", self.hosts, {}, self.limits, deadlines, ReadyFloors(), DockerSpec(), None, self.unmanaged
        )
        secrets = Credentials.from_config(self.config, {})
        with Context.open(fleet, secrets, run or Run(), folder=self.folder) as ctx:
            return dict(examine(ctx, names).hosts)


@pytest.fixture
def rack(tmp_path: Path) -> Iterator[Rack]:
    made = Rack(tmp_path)
    yield made
    for responder in made.responders.values():
        responder.close()


def codes(found: Examination) -> list[str]:
    return [finding.code for finding in found.findings]


def test_a_bmc_that_is_well(rack: Rack) -> None:
    responder = rack.add("n1")
    found = rack.examine()["n1"]
    states = {check: found.checks[check].state for check in CHECKS}
    assert found.good, found.findings
    assert (states["bmc"], states["suites"], states["privilege"]) == ("ipmi", "3, 17", "administrator")
    assert (states["firmware"], states["power"], states["boot"], states["ssh"]) == ("9.08", "off", "default", "is off")
    assert states["session"].endswith(" s")
    wait_for("every session is closed", lambda: responder.open_slots == 0)
    assert responder.executed == [], "power was touched"


def test_nothing_is_changed_on_a_bmc(rack: Rack) -> None:
    responder = rack.add("n1")
    responder.flags = ONCE_PXE
    assert rack.examine()["n1"].checks["boot"].state == "pxe (once)"
    assert responder.flags == ONCE_PXE
    assert (0, 0x08) not in [command for _, command in responder.log]


def test_a_host_on_hold_is_not_dialled(rack: Rack) -> None:
    responder = rack.add("n1")
    rack.hosts["n1"] = replace(rack.hosts["n1"], hold="RMA")
    assert rack.examine()["n1"].checks["ssh"].state == "untouched"
    assert responder.log == []


def test_a_wrong_password_is_tried_once_and_shown_nowhere(rack: Rack) -> None:
    responder = rack.add("n1")
    rack.config = {f"metalswarm:bmc-{USER}": f"{USER}:not-the-one"}
    found = rack.examine()["n1"]
    assert codes(found)[0] == "login-authentication"
    assert [kind for kind, _ in responder.log].count(0x12) == 1, "a second try may lock the account"
    assert "not-the-one" not in str(found.to_dict())
    wait_for("the login that was refused is given up", lambda: responder.open_slots == 0)


def test_a_changed_password_is_used_before_the_settings_name_it_and_none_is_guessed(rack: Rack) -> None:
    responder = rack.add("n1", profile="old")
    rack.config = {"metalswarm:bmc-old": f"{USER}:the-old-one", "metalswarm:bmc-new": f"{USER}:{PASSWORD}"}
    rack.changed("n1", Phase.CHANGED, before="old", after="new")
    assert rack.examine()["n1"].good
    responder.set_password("set-back")
    found = rack.examine()["n1"]
    assert codes(found)[0] == "login-authentication"
    assert (
        "use 'old' of the configuration again: `metalswarm bmc password n1 --forget`" in found.findings[0].next_step()
    )
    wait_for("the login that was refused is given up", lambda: responder.open_slots == 0)
    responder.log.clear()
    rack.changed("n1", Phase.CHANGING, before="old", after="new")
    found = rack.examine()["n1"]
    assert codes(found)[0] == "bmc-authentication"
    assert "bmc password n1 --to new" in found.findings[0].next_step()
    assert responder.log == [], "a login was tried, and either password may be the wrong one"


def test_auto_is_looked_at_by_the_protocol_that_a_run_would_use(rack: Rack, tmp_path: Path) -> None:
    certificate = make_certificate(tmp_path / "bmc.pem", "127.0.0.1")
    ipmi = Responder(USER, PASSWORD, Behaviour())
    redfish = RedfishResponder(USER, PASSWORD, certificate=certificate)
    auto = BmcAddress(
        "n1",
        ipmi.address,
        ipmi.port,
        BmcProtocol.AUTO,
        USER,
        redfish_port=redfish.port,
        fingerprint=certificate.fingerprint,
    )
    rack.hosts["n1"] = host("n1", auto)
    found = rack.examine()["n1"]
    assert found.good, found.findings
    assert (found.checks["bmc"].state, found.checks["power"].state, found.checks["boot"].state) == (
        "auto: redfish",
        "off",
        "default",
    )
    assert 0x12 not in {kind for kind, _ in ipmi.log}, "a login where no run would make one"
    assert redfish.open_sessions == 0
    redfish.close()
    for _ in range(2):
        found = rack.examine()["n1"]
        assert codes(found) == ["redfish-silent"]
        assert (found.checks["bmc"].state, found.checks["suites"].state) == ("auto: ipmi", "3, 17")
    ipmi.close()
    found = rack.examine()["n1"]
    assert codes(found)[0] == "bmc-unreachable"
    assert "neither Redfish nor IPMI" in found.findings[0].text


def test_a_profile_without_a_secret_is_a_finding_of_its_hosts_alone(rack: Rack) -> None:
    rack.add("n1", profile="forgotten")
    rack.add("n2")
    found = rack.examine()
    assert codes(found["n1"])[0] == "login-settings"
    assert "metalswarm:bmc-forgotten" in found["n1"].findings[0].text
    assert found["n2"].good


@pytest.mark.parametrize(
    ("behaviour", "code"),
    [
        ({"slots": 0}, "login-no-session-slot"),
        ({"suites": frozenset()}, "login-cipher-suite"),
        ({"highest": 3}, "privilege-low"),
        ({"highest_role": 2}, "login-privilege"),
    ],
)
def test_what_keeps_a_bmc_from_being_used_is_named(rack: Rack, behaviour: dict[str, object], code: str) -> None:
    rack.add("n1", **behaviour)
    found = rack.examine()["n1"]
    assert code in codes(found)
    assert all(finding.cure for finding in found.findings)


def test_a_bmc_that_answers_busy_is_not_told_to_be_away(rack: Rack) -> None:
    rack.add("n1").faults.set(*kind_named("busy").rules())
    found = rack.examine()["n1"]
    assert codes(found)[0] == "login-busy"
    assert (found.checks["bmc"].state, found.checks["session"].state) == ("ipmi", "busy")
    assert "reachable by UDP" not in found.findings[0].next_step()


def test_one_file_of_the_ledger_that_cannot_be_read_hides_no_other_host(rack: Rack) -> None:
    rack.add("n1")
    rack.add("n2")
    journals = rack.folder / ".metalswarm" / "ledger" / "doctor.tests" / "bmc"
    (journals / "n1.json").mkdir(parents=True)
    (rack.folder / "ledger" / "n1.json").mkdir(parents=True)
    found = rack.examine()
    assert codes(found["n1"])[0] == "bmc-failed"
    assert "n1.json" in found["n1"].findings[0].text
    opened = f"`sudo chown -R {os.geteuid()} {journals} && chmod -R u+rwX {journals}` gives it to you"
    assert found["n1"].findings[0].next_step().startswith(opened)
    assert found["n2"].good


@pytest.mark.parametrize("suite", [3, 17])
def test_one_cipher_suite_is_enough(rack: Rack, suite: int) -> None:
    rack.add("n1", suites=frozenset({suite}))
    found = rack.examine()["n1"]
    assert found.good, found.findings
    assert (found.checks["suites"].state, found.checks["suites"].detail) == (str(suite), f"lists {suite}")


def test_a_cipher_suite_that_gets_no_answer_is_told_apart_from_a_slow_bmc(rack: Rack) -> None:
    rack.add("n1").faults.set(*kind_named("suite-3-silent").rules())
    found = rack.examine(seconds=60)["n1"]
    (finding,) = found.findings
    assert finding.code == "suite-silent"
    assert "waits 4.5 s" in finding.text or "waits 4.6 s" in finding.text
    assert (found.checks["session"].good, found.checks["suites"].state) == (True, "3")


def test_dead_bmcs_are_told_apart_and_keep_nobody_waiting(rack: Rack) -> None:
    """Each in the budget's way of the others: two at a time, and three of the five never answer."""
    hole, gone = BlackHole("127.0.130.9"), socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    gone.bind(("127.0.130.9", 0))
    rack.put("closed", *gone.getsockname())
    gone.close()
    rack.put("silent", hole.address, hole.port)
    rack.put("mute", "no-such-name.invalid", 623)
    rack.add("n1")
    rack.add("n2")
    rack.limits = Limits(bmc_sessions=2, bmc_per_subnet=2)
    found = rack.examine()
    hole.close()
    assert codes(found["closed"])[0] == "bmc-unreachable"
    assert codes(found["mute"])[0] == "bmc-unreachable"
    assert codes(found["silent"])[0] == "bmc-timeout"
    assert found["n1"].good
    assert found["n2"].good


def test_a_host_without_a_bmc_is_looked_at_over_ssh_alone(rack: Rack) -> None:
    rack.hosts["n1"] = host("n1", None)
    found = rack.examine()["n1"]
    assert found.checks["bmc"].state == "none"
    assert codes(found) == ["ssh-settings"], "its key profile has no secret"
    assert found.checks["ssh"].state == "not asked", "without a key nobody was"


def test_an_unknown_host_is_bad_settings(rack: Rack) -> None:
    rack.add("n1")
    with pytest.raises(SettingsError, match=r"n7: no such host in the inventory; allowed: n1"):
        rack.examine("n1", "n7")
