"""`boot.method: media` is refused with settings that cannot work."""

import pytest

from metalswarm.errors import SettingsError
from tests.unit.small_fleet import small_fleet

BOOT = {"host": "here", "method": "media", "interface": "eno2", "subnet": "10.0.0.0/24"}
POOL = {"purpose": "ready", "hosts": ["n1"], "generation": 1, "system": "debian-13"}
HOST = {"macs": ["52:54:00:00:00:01"], "bmc": {"address": "10.9.0.1", "protocol": "auto"}}
WITH_URL = BOOT | {"media_url": "http://10.9.0.200:8067/"}
PRESEED = {"installer": "preseed", "tree": "https://mirror.example.net/debian", "answers": "answers.cfg"}


def load(folder, host=HOST, **changes):
    (folder / "answers.cfg").write_text("d-i preseed/late_command string {{ report }}\n")
    return small_fleet(
        folder, {"inventory": ["inventory.yaml"], "boot": BOOT, "pools": {"web": POOL}, **changes}, n1=host
    )


def test_the_preview_names_the_url(tmp_path):
    line = load(tmp_path, boot=WITH_URL).boot[0].describe()
    assert "serves virtual CDs at http://10.9.0.200:8067;" in line


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"boot": BOOT | {"subnet": None}}, "method: media needs it"),
        ({"boot": WITH_URL | {"method": "pxe"}}, "has no effect with method: pxe"),
        ({"boot": BOOT | {"media_url": "https://proxy.example.net/?to=boot"}}, "has a query"),
        ({"boot": [WITH_URL, WITH_URL | {"interface": "eno3", "subnet": "10.0.1.0/24"}]}, "is the URL of boot[0]"),
        ({"host": HOST | {"bmc": "10.9.0.1"}}, "needs Redfish"),
        ({"host": HOST | {"bmc": "none"}}, "BMC"),
        ({"host": HOST | {"macs": []}}, "needs `macs`"),
        ({"hosts": {"n1": {"boot_mode": "legacy"}}}, "needs UEFI"),
        ({"pools": {"web": POOL | {"network": {"vlan": 20}, "on_leave": "reinstall"}}}, "when the host leaves"),
        ({"pools": {"web": POOL | {"network": {"bond": "lacp"}, "on_destroy": "reinstall"}}}, "lacks `network.bond`"),
        ({"systems": {"debian-13": PRESEED}}, "cannot run the installer"),
    ],
)
def test_a_setting_that_cannot_work_is_named(tmp_path, changes, problem):
    with pytest.raises(SettingsError) as caught:
        load(tmp_path, **changes)
    assert [problem in each for each in caught.value.problems] == [True], caught.value.problems
