"""The preview names the mount for images and SELinux's booleans, on the hosts that may get them."""

import pytest

from tests.lab.scenario import patched
from tests.unit.previewing import preview_of
from tests.unit.rollout.test_summary import three_managers
from tests.unit.small_fleet import small_fleet

NEWEST = {"package": "docker-ce", "version": "*"}
NEW_WORKER = {"pools": {"spare": None, "web": {"hosts": ["n4", "n5"]}}}
REINSTALL = {"pools": {"core": {"generation": 2}}}


@pytest.mark.parametrize(
    ("docker", "edit", "mount", "booleans"),
    [
        (NEWEST, NEW_WORKER, "n5", ""),
        (NEWEST, REINSTALL, "n1, n2, n3", "n1, n2, n3"),
        (NEWEST, {"clusters": {"blue": {"managers": ["n1", "n2", "n4"]}}}, "", "n4"),
        (NEWEST, {"docker": {"daemon": {"mtu": 1400}}, "pools": {"core": {"labels": {"a": "b"}}}}, "", ""),
        (NEWEST | {"daemon": {"storage-driver": "overlay2"}}, NEW_WORKER, "", ""),
        ({"version": "26.*"}, REINSTALL, "", ""),
        ({"version": "26.*", "daemon": {"features": {"containerd-snapshotter": True}}}, NEW_WORKER, "n5", ""),
    ],
)
def test_the_preview_names_the_mount_and_the_booleans(tmp_path, monkeypatch, docker, edit, mount, booleans):
    monkeypatch.chdir(tmp_path)
    before = patched(three_managers(), {"docker": docker})
    lines = preview_of(small_fleet(tmp_path, before), small_fleet(tmp_path, patched(before, edit))).lines

    def hosts_with(words):
        return "".join(line.partition(":")[0] for line in lines if words in line)

    assert hosts_with("mounted at /var/lib/containerd") == mount
    assert hosts_with("systemd_socket_proxyd_bind_any and systemd_socket_proxyd_connect_any") == booleans
