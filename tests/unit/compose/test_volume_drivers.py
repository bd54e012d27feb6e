"""A volume gets other storage only with a new name, because Docker never changes an existing one."""

import pytest

from metalswarm.compose.previews.volume_drivers import DRIVERS, ignored_drivers
from tests.unit.compose.projects import SEED, prepare

pytestmark = pytest.mark.usefixtures("compose_bin")

FILE = "services: {web: {image: 'web:1', volumes: ['media:/media']}}\nvolumes: {media: {%s}}"
FIRST, SECOND = (f"driver_opts: {{type: nfs, o: 'addr=10.0.0.{host}', device: ':/media'}}" for host in (8, 9))


@pytest.fixture
def plan(tmp_path):
    return lambda volume, **stack: prepare(tmp_path, FILE % volume, **stack).plan(SEED)


@pytest.mark.parametrize(("before", "after"), [(FIRST, SECOND), (FIRST, "")])
def test_other_storage_needs_another_name(plan, before, after):
    (refusal,) = ignored_drivers(plan(before), plan(after))
    assert refusal.endswith("like `name: shop_media-2`")
    assert not list(ignored_drivers(plan(before), plan(f"name: shop_media-2, {after}")))


def test_a_label_the_default_driver_and_an_upgrade_change_no_storage(plan):
    assert not list(ignored_drivers(plan(FIRST), plan(f"{FIRST}, labels: {{team: web}}")))
    assert not list(ignored_drivers(plan(""), plan("driver: local")))
    assert not list(ignored_drivers(plan(FIRST, compose=False), plan(FIRST, compose=True)))
    released = plan(FIRST)
    del released["shop"][DRIVERS]
    assert not list(ignored_drivers(released, plan(FIRST)))
