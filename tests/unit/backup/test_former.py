"""The choice of backups for a restore, and the managers and Consul servers that they know."""

import base64
from pathlib import Path

import pytest

from metalswarm.commands.cluster_backup.backup import BackupKind, Label, seal, unseal
from metalswarm.commands.cluster_backup.former import FormerVoter, decide_former, voter_addresses
from metalswarm.commands.cluster_backup.restore import newest_backups
from metalswarm.errors import PlanRefused

RELEASE = Path(__file__).parents[2] / "released" / "0.3"


def test_both_backups_of_a_release_name_their_voters() -> None:
    seed = base64.b64decode((RELEASE / "seed").read_text())
    for backup in newest_backups(RELEASE / "data/backups/metalswarm.dev", "metalswarm/dev", "blue"):
        label, content = unseal(seed, backup.sealed)
        assert voter_addresses(label.kind, content) == {"10.77.0.11", "10.77.0.12", "10.77.0.13"}


def test_the_newest_backups_of_this_stack_are_chosen(tmp_path: Path) -> None:
    def write(kind: BackupKind, taken: str, owner: str = "shop/prod") -> None:
        sealed = seal(bytes(32), Label(owner, "blue", kind, "n1", taken), b"")
        (tmp_path / f"blue-{kind}-{taken}.backup").write_bytes(sealed)

    write(BackupKind.CONSUL, "1")
    with pytest.raises(PlanRefused, match="has no swarm backup of blue"):
        newest_backups(tmp_path, "shop/prod", "blue")
    write(BackupKind.SWARM, "1")
    write(BackupKind.SWARM, "2")
    write(BackupKind.SWARM, "3", owner="shop/test")
    chosen = [(one.label.kind, one.label.taken) for one in newest_backups(tmp_path, "shop/prod", "blue")]
    assert chosen == [("consul", "1"), ("swarm", "2")]


@pytest.mark.parametrize(
    ("seen", "cure"),
    [
        ({"answers": True, "has_raft": True}, "switch off n2"),
        ({"blank": True}, "switch off n2"),
        ({"off": True}, "set `hosts.n2.blank: true` in the inventory"),
    ],
)
def test_an_old_system_that_may_run_or_would_be_started_is_refused(seen: dict[str, bool], cure: str) -> None:
    with pytest.raises(PlanRefused) as refused:
        decide_former([FormerVoter("n2", **seen), FormerVoter("n3", off=True, blank=True)])
    assert refused.value.next_step.startswith(cure)
    assert "n3" not in str(refused.value)


def test_only_hosts_that_may_be_erased_lose_their_records() -> None:
    voters = [
        FormerVoter("worker", answers=True),
        FormerVoter("lost", lost=True),
        FormerVoter("off", off=True, blank=True),
        FormerVoter("replaced", lost=True, blank=True),
    ]
    assert decide_former(voters) == ("off", "replaced")
