from metalswarm.cluster.quorum import Rule
from metalswarm.settings.models.stack_model import OVERRIDES


def test_what_settings_can_waive_is_what_the_plan_judges_by() -> None:
    assert tuple(sorted(rule.value for rule in Rule)) == OVERRIDES
