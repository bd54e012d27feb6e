"""An update whose kill no other machine could recover from is refused."""

from dataclasses import replace

import pytest

from metalswarm.cluster.checkpoints import refuse_shared_state, relies_on_own_disk
from metalswarm.errors import PlanRefused
from tests.unit.small_fleet import small_fleet


@pytest.mark.parametrize(
    ("skip", "folder", "relies"),
    [
        ("true", ".metalswarm", True),
        ("1", "~/data", True),
        ("false", ".metalswarm", False),
        ("true", "/mnt", False),
    ],
)
def test_only_a_journal_in_the_checkout_is_out_of_reach(tmp_path, skip: str, folder: str, relies: bool) -> None:
    fleet = replace(small_fleet(tmp_path), folder=folder)
    assert relies_on_own_disk(fleet, {"PULUMI_SKIP_CHECKPOINTS": skip}) is relies
    assert not relies_on_own_disk(fleet, {})


@pytest.mark.parametrize("backend", ["s3://team", "gs://team", "azblob://team", "postgres://db/states"])
def test_a_state_that_other_machines_reach_is_refused(backend: str) -> None:
    with pytest.raises(PlanRefused, match=f"the state in {backend} would be saved only at the end"):
        refuse_shared_state(backend)
    for own in ("file:///root/metalswarm-state", "https://api.pulumi.com"):
        refuse_shared_state(own)
