"""Several host features in one update, their drift, and their removal. The tests build on each other."""

import pytest

from tests.lab.labs import small_lab
from tests.lab.rolling import BOOT, offer_newer
from tests.lab.test_bad_change import AGENT, NO_LOG_SERVER
from tests.lab.two_pools import out_of_service, set_services, two_pools

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features", "metalswarm/rollout", "metalswarm/docker/ahead.py", "providers/features.py")

STATUS = ("status", "--stack", "dev")
KEY = "net.ipv4.tcp_slow_start_after_idle"
SHOW = (
    f"sysctl -n {KEY}; timedatectl show -P Timezone; systemctl is-active metalswarm-images.timer; "
    "docker info --format '{{.LoggingDriver}}'"
)
WANTED = ["0", "Europe/Berlin", "active", "journald"]


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab() as lab:
        stack = two_pools(lab, pulumi_bin)
        del stack.fleet["pools"]["n3"]
        set_services(stack, agent=AGENT)
        stack.up().expect()
        yield stack


def test_a_host_is_drained_and_rebooted_once_for_all_its_features(stack):
    boot = stack.ssh("n2", BOOT)
    stack.fleet["tuning"] = {"busy": {"sysctl": {KEY: 0}, "daemon": {"log-driver": "journald"}}}
    stack.fleet["docker"]["keep_images"] = 2
    hooks = {"note": {"after": "ready", "drain": True, "run": f"{BOOT} >/root/note"}}
    stack.fleet["pools"]["n2"] |= {"upgrade": "a", "reboot": "a", "tuning": "busy", "hooks": hooks}
    stack.fleet["settings"] = {"timezone": "Europe/Berlin"}
    output = stack.up().expect().output
    assert (output.count(": draining: "), output.count(": rebooting, ")) == (1, 1), output
    assert stack.ssh("n2", "cat /root/note") == boot != stack.ssh("n2", BOOT)
    assert stack.ssh("n2", SHOW).split() == WANTED
    assert set(stack.up("--refresh").expect().changes) == {"same"}


def test_changes_by_hand_are_reported_and_reverted_without_a_drain(stack):
    stack.ssh("n2", f"sysctl -w {KEY}=1; timedatectl set-timezone UTC; systemctl stop metalswarm-images.timer")
    status = stack.metalswarm(*STATUS)
    said = " ".join(status.stdout.split())
    assert status.returncode == 1
    for part in (f"{KEY}: 1; wanted: 0", "timezone: UTC", "images.timer is stopped", "pulumi up --stack dev --refresh"):
        assert part in said
    assert "draining" not in stack.up("--refresh").expect().output
    assert stack.ssh("n2", SHOW).split() == WANTED
    assert stack.metalswarm(*STATUS).returncode == 0


def test_a_bad_daemon_json_that_came_with_a_reboot_is_reverted(stack):
    profile = stack.fleet["tuning"]["busy"]
    stack.fleet["tuning"]["busy"] = profile | {"daemon": NO_LOG_SERVER}
    stack.fleet["pools"]["n2"]["reboot"] = "b"
    assert "n2: cannot start a container after the change" in stack.up().expect(ok=False).output
    assert out_of_service(stack) == {"n2": "drain"}
    stack.fleet["tuning"]["busy"], boot = profile, stack.ssh("n2", BOOT)
    stack.up().expect()
    assert (stack.ssh("n2", SHOW).split(), stack.ssh("n2", BOOT), out_of_service(stack)) == (WANTED, boot, {})


def test_a_new_version_and_certificate_of_docker_share_the_drain_of_an_upgrade(stack):
    version = offer_newer(stack.lab, "docker.io", "+lab1")
    stack.fleet["docker"]["version"] = version
    stack.fleet["clusters"]["blue"]["identity"] = {"ca": 2}
    stack.fleet["pools"]["n2"]["upgrade"] = "b"
    output = stack.up().expect().output
    assert (output.count("n2: draining: "), output.count("n2: starting Docker Engine")) == (1, 1), output
    assert f"n2: draining: upgrade for b, docker.io {version}" in output
    assert stack.ssh("n2", "dpkg-query --show --showformat '${Version}' docker.io") == version
    assert set(stack.up("--refresh").expect().changes) == {"same"}


def test_a_host_that_leaves_keeps_only_its_time_zone(stack):
    del stack.fleet["pools"]["n2"]
    del stack.fleet["clusters"]["blue"]["stacks"]
    stack.up().expect()
    assert stack.ssh("n2", SHOW, check=False).split()[:3] == ["1", "Europe/Berlin", "inactive"]
