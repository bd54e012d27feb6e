"""Settings that do harm stop an update. Commands and a destroy read them, because they are needed during an outage."""

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.load import load_fleet
from metalswarm.settings.reading.parse import merge
from metalswarm.settings.reading.unapplied import UNKNOWN
from tests.unit.small_fleet import OWNER, document, small_fleet


def blue(**settings):
    return {"clusters": {"blue": settings}}


TWO_CLUSTERS = {
    "clusters": {
        "blue": {"backup": {"volumes": {"to": ["n5"]}}},
        "green": {"managers": ["n5"], "stacks": {"shop": "shop.yml"}},
    },
    "pools": {"other": {"cluster": "green", "hosts": ["n5"]}},
}


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        (blue(stacks={"shop": {"files": "shop.yml", "adapt": True}}), "remove `clusters.blue.stacks.shop.adapt`"),
        (blue(stacks={"shop": {"files": "shop.yml", "adapt": False}}), "remove `clusters.blue.stacks.shop.adapt`"),
        ({"docker": {"refuse_host_certificates": False}}, "remove `docker.refuse_host_certificates`"),
        ({"docker": {"daemon": {"firewall-backend": "nftables"}}}, "firewall-backend = nftables: does not work"),
        (TWO_CLUSTERS, "has n5, which takes part in the backups of green"),
        (blue(backup=UNKNOWN), "clusters.blue.backup: is in use on the hosts"),
    ],
)
def test_only_an_update_is_refused(tmp_path, edit, said):
    wanted = merge(document(), edit)
    assert small_fleet(tmp_path, wanted).clusters["blue"].managers == ("n1",)
    with pytest.raises(SettingsError, match=said):
        load_fleet(wanted, root=tmp_path, owner=OWNER, warnings=[])


def test_commands_find_the_backups_on_a_keeper_in_another_cluster(tmp_path):
    fleet = small_fleet(tmp_path, merge(document(), TWO_CLUSTERS))
    assert fleet.hosts["n5"].features["backups"]["cluster"] == "blue"


def test_a_variable_may_have_the_name_of_a_deleted_key(tmp_path):
    wanted = merge(document(), blue(stacks={"shop": {"files": "shop.yml", "environment": {"adapt": "yes"}}}))
    assert small_fleet(tmp_path, wanted).clusters["blue"].stacks["shop"].environment == {"adapt": "yes"}
