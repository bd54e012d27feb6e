"""The one decision about a volume that must leave its host."""

import pytest

from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.departure import Fate, Obstacle, Source, plan_departure

NOWHERE = Obstacle("no other host fits")
ABANDON, RESTORE = {"abandon": ("n2/data",)}, {"restore": ("n2/data@2026-01-02T03:04:05Z",)}
SILENT = {"silence": "unreachable"}


@pytest.mark.parametrize(
    ("facts", "limits", "no_place", "fate"),
    [
        ({}, {}, None, Fate.MOVED),
        ({}, ABANDON, None, Fate.MOVED),
        ({}, RESTORE, None, Fate.MOVED),
        ({}, {}, NOWHERE, Fate.REFUSED),
        ({}, ABANDON, NOWHERE, Fate.GIVEN_UP),
        ({}, {"abandon": ("n1/data", "n2/other")}, NOWHERE, Fate.REFUSED),
        (SILENT, {}, None, Fate.REFUSED),
        (SILENT, ABANDON, None, Fate.GIVEN_UP),
        (SILENT, RESTORE | ABANDON, None, Fate.RESTORED),
        (SILENT, RESTORE | ABANDON, NOWHERE, Fate.NOT_RESTORED),
        (SILENT | {"absent": ["data"]}, {}, None, Fate.REFUSED),
        ({"hindrance": "its Docker Engine is down"}, RESTORE, None, Fate.REFUSED),
        ({"remote": ["data"], "absent": ["data"]}, {}, None, Fate.REFUSED),
        ({"absent": ["data"]}, {}, None, None),
        ({"absent": ["data"]}, {}, NOWHERE, None),
        ({"doubted": ["data"]}, {}, None, None),
    ],
)
def test_the_fate_of_a_volume(facts, limits, no_place, fate):
    assert plan_departure(Source("n2", **facts), ["data"], Limits(**limits), no_place).fates.get("data") is fate


def test_the_consent_for_one_volume_does_not_cover_another():
    departure = plan_departure(Source("n2", **SILENT), ["data", "logs"], Limits(**ABANDON), None)
    assert departure.fates == {"data": Fate.GIVEN_UP, "logs": Fate.REFUSED}
