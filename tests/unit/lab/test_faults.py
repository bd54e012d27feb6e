"""Rules of faults, and the systemd units of faults in a host's system."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.faults.kinds import KINDS, Player, arm, armed, kind_named
from lab.faults.rules import Action, ActiveFaults, Fault, Rule, StoredFaults, read_counts, read_faults, write_faults
from lab.faults.system import FaultUnit, fault_units, install_units, unit_script
from lab.spec import LabError
from metalswarm.errors import InputError


@dataclass
class Clock:
    now: float = 1000.0

    def __call__(self) -> float:
        return self.now


def fired(faults: ActiveFaults, event: str, times: int) -> list[bool]:
    return [faults.pick(event) is not None for _ in range(times)]


def live(*rules: Rule, seed: int = 1, clock: Clock | None = None) -> ActiveFaults:
    return ActiveFaults([Fault(1, "test", rules, 1000.0, seed)], clock=clock or Clock())


def test_a_rule_fires_on_what_it_matches_after_some_and_so_many_times() -> None:
    faults = live(Rule("ask:control:*", Action.IGNORE, after=1, count=2))
    assert not faults.pick("ask:status")
    assert fired(faults, "ask:control:off", 5) == [False, True, True, False, False]
    assert faults.fired() == {1: 2}


def test_only_the_actions_that_are_asked_for_count() -> None:
    faults = live(Rule("*", Action.DROP, count=1), Rule("*", Action.DELAY))
    rule = faults.pick("in:open", Action.DELAY)
    assert rule is not None
    assert rule.action is Action.DELAY
    assert faults.pick("in:open").action is Action.DROP


def test_a_rule_ends_by_its_time() -> None:
    clock = Clock()
    faults = live(Rule("*", Action.DROP, seconds=5), clock=clock)
    assert faults.pick("in:open")
    clock.now += 6
    assert not faults.pick("in:open")
    assert not faults.find("in:open", Action.DROP)


def test_haste_is_counted_within_its_time() -> None:
    clock = Clock()
    faults = live(Rule("*", Action.FREEZE, after=3, within=1.0), clock=clock)
    for _ in range(20):
        clock.now += 0.4
        assert not faults.pick("ask:status")
    assert fired(faults, "ask:status", 3) == [True, False, False]


def test_chance_comes_from_the_seed_alone() -> None:
    def drawn(seed: int) -> list[bool]:
        return fired(live(Rule("*", Action.DROP, chance=0.3), seed=seed), "in:open", 200)

    assert drawn(1) == drawn(1)
    assert drawn(1) != drawn(2)
    assert 30 < sum(drawn(1)) < 90


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_every_kind_comes_back_from_its_data(kind, tmp_path: Path) -> None:
    count = 2 if kind.count else None
    seconds = 7.0 if kind.seconds else None
    fault = Fault(3, kind.name, kind.rules(count=count, seconds=seconds), 12.5, seed=4)
    path = tmp_path / "host" / "faults.json"
    write_faults(path, [fault])
    assert read_faults(path) == (fault,)
    (data,) = json.loads(path.read_text())
    assert all({"match", "action"} <= set(rule) for rule in data["rules"])
    write_faults(path, [])
    assert read_faults(path) == ()


@pytest.mark.parametrize(
    ("kind", "how", "words"),
    [
        ("no-such", {}, "allowed: udp-loss"),
        ("silent", {"count": 0}, "at least 1"),
        ("disk-read-only", {"count": 1}, "allowed: none"),
        ("power-lag", {"seconds": -1.0}, "seconds that it shows late"),
        ("silent", {"chance": 0.5}, "only with udp-loss, udp-double"),
        ("udp-loss", {"chance": 1.5}, "at most 1"),
    ],
)
def test_what_makes_no_sense_is_refused_with_what_is_allowed(kind: str, how: dict, words: str) -> None:
    with pytest.raises((LabError, InputError), match=words):
        kind_named(kind).rules(**how)


def test_faults_in_a_file_change_while_they_are_played_and_counts_outlast_the_player(tmp_path: Path) -> None:
    path, notes = tmp_path / "faults.json", tmp_path / "read_counts.json"
    clock = Clock()
    player = StoredFaults(path, notes, clock=clock)
    assert not player.pick("boot")
    write_faults(path, [Fault(5, "boot-hangs", (Rule("boot", Action.HANG, count=2),), 1000.0)])
    assert player.pick("boot")
    assert read_counts(notes, tmp_path / "none") == {(5, 0): 1}
    again = StoredFaults(path, notes, clock=clock)
    assert fired(again, "boot", 2) == [True, False]
    write_faults(path, [Fault(6, "boot-hangs", (Rule("boot", Action.HANG, count=1),), 1000.0)])
    assert fired(again, "boot", 2) == [True, False]
    write_faults(path, [])
    assert not again.pick("boot")


def test_a_wrong_password_strikes_at_each_login_and_tells_the_lock_apart(tmp_path: Path) -> None:
    # Both rules last until the fault is cleared, so the count is the number of logins that it applied to.
    host = SimpleNamespace(faults=tmp_path / "faults.json", fault_counts=(tmp_path / "bmc.json", tmp_path / "none"))
    arm(host, "wrong-password")  # type: ignore[arg-type]
    player = StoredFaults(host.faults, host.fault_counts[0])
    for _ in range(3):
        assert player.count("password", Action.OTHER_PASSWORD)
    assert player.count("bad login", Action.LOCK)
    assert not player.count("password", Action.LOCK)
    assert [str(fault) for fault in armed(host)] == [  # type: ignore[arg-type]
        "wrong-password (struck 3x, locked the account 1x)"
    ]


@pytest.mark.parametrize("wrong", [{"seconds": float("nan")}, {"seconds": float("inf")}, {"chance": float("nan")}])
def test_what_is_no_number_arms_nothing(tmp_path: Path, wrong: dict[str, float]) -> None:
    host = SimpleNamespace(faults=tmp_path / "faults.json")
    with pytest.raises(LabError, match="a finite number"):
        arm(host, "slow", **wrong)  # type: ignore[arg-type]
    assert not host.faults.exists()


SYSTEM = [kind for kind in KINDS if kind.player is Player.SYSTEM]


def planted(*names: str) -> tuple[FaultUnit, ...]:
    return fault_units([Fault(1, kind.name, kind.rules(), 0) for kind in SYSTEM if not names or kind.name in names])


def test_each_kind_has_one() -> None:
    assert len({unit.unit for unit in planted()}) == len(SYSTEM) == 9


def test_a_new_boot_has_no_frozen_process(tmp_path: Path) -> None:
    install_units(tmp_path, planted("process-frozen"), planted())
    assert not list(tmp_path.iterdir())


def test_only_a_frozen_process_takes_a_process(tmp_path: Path) -> None:
    host = SimpleNamespace(faults=tmp_path / "faults.json")
    with pytest.raises(LabError, match="only with process-frozen"):
        arm(host, "overlay-lost", process="postgres")  # type: ignore[arg-type]
    assert not host.faults.exists()


def test_what_is_wanted_no_more_leaves_nothing(tmp_path: Path) -> None:
    install_units(tmp_path, planted("clock-skew", "docker-restart"), planted())
    assert (tmp_path / "usr/local/bin/date").stat().st_mode & 0o111
    wants = tmp_path / "etc/systemd/system"
    assert (wants / "multi-user.target.wants/lab-fault-clock-skew.service").is_symlink()
    assert (wants / "paths.target.wants/lab-fault-docker-restart.path").is_symlink()
    install_units(tmp_path, planted("docker-restart"), planted())
    assert not list(tmp_path.rglob("*skew*"))
    install_units(tmp_path, (), planted())
    assert [path for path in tmp_path.rglob("*") if not path.is_dir()] == []


@pytest.mark.parametrize("unit", planted(), ids=lambda unit: unit.unit)
@pytest.mark.parametrize("wanted", [True, False])
def test_scripts_are_shell(unit: FaultUnit, wanted: bool) -> None:
    texts = [unit_script(unit, wanted=wanted)]
    texts += [text for name, (text, _) in unit.files.items() if not name.startswith("etc/systemd")]
    for text in texts:
        done = subprocess.run(["sh", "-n"], input=text, text=True, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
