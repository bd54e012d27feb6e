"""Waits for a Consul server whose disk is full, with a real file system."""

import subprocess
from types import SimpleNamespace

import pytest

from metalswarm.consul import full_disks, rotate
from metalswarm.consul.plan import Voters
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError
from metalswarm.settings.secrets.credentials import Credentials
from tests.unit.small_fleet import document, small_fleet
from tests.unit.test_barriers import SECRETS, Clock, SkippingRun

pytestmark = pytest.mark.root

SERVERS = ["n1", "n2", "n3", "n4", "n5"]
FULL, NO_INODES, LOW = "size=512k", "size=8m,nr_inodes=1", "size=8m"


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """Open five servers. n3 has a file system with the given mount options."""

    def open_cluster(options: str, *, generation: int = 1) -> tuple[Context, MemberSpec]:
        def connect(access, **_):
            mount = f'mount -t tmpfs -o {options if access.host == "n3" else LOW} data {tmp_path} && exec "$@"'

            def run(argv):
                command = ["unshare", "-m", "sh", "-c", mount, "sh", *argv]
                return subprocess.run(command, capture_output=True, text=True, check=True)

            return SimpleNamespace(access=access, run=run)

        wanted = document()
        wanted["clusters"]["blue"]["managers"] = SERVERS
        wanted["pools"] = {"core": {**wanted["pools"]["core"], "hosts": SERVERS, "generation": generation}}
        fleet = small_fleet(tmp_path, wanted)
        monkeypatch.setattr(full_disks.paths, "DATA", str(tmp_path))
        monkeypatch.setattr(full_disks, "read_marker", lambda ssh: SimpleNamespace(generation=1))
        monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=connect))
        credentials, pins = Credentials.from_config(SECRETS, {}), dict.fromkeys(SERVERS, "key")
        return Context.open(fleet, credentials, SkippingRun(clock=Clock()), pins=pins), MemberSpec.of(fleet, "n1")

    return open_cluster


def rotation_error(ctx: Context, spec: MemberSpec) -> ClusterError:
    health = {"Healthy": False, "Servers": [{"Name": name, "Healthy": name != "n3"} for name in SERVERS]}
    with pytest.raises(ClusterError) as raised:
        rotate._await_health(ctx, SimpleNamespace(autopilot=lambda: health), spec, ctx.run.deadline(3))
    return raised.value


@pytest.mark.parametrize("options", [FULL, NO_INODES])
def test_a_rotation_fails_at_once_and_names_the_disk(cluster, tmp_path, options):
    ctx, spec = cluster(options)
    error = rotation_error(ctx, spec)
    assert (error.seen, ctx.run.clock()) == (f"n3: no free space on {tmp_path}", 0)
    assert error.next_step.startswith(f"delete what nobody needs in {tmp_path} on n3")


@pytest.mark.parametrize(("options", "generation"), [(LOW, 1), (FULL, 2)], ids=["only low", "to be reinstalled"])
def test_a_server_that_may_recover_is_waited_for(cluster, options, generation):
    assert rotation_error(*cluster(options, generation=generation)).seen == "not healthy: n3"


def test_a_restart_is_refused_only_if_the_full_disks_alone_cost_the_quorum(cluster):
    ctx, spec = cluster(FULL)
    full_disks.refuse_restart_with_full_disks(ctx, spec, Voters(frozenset(SERVERS), frozenset({"n1", "n2", "n5"})))
    with pytest.raises(ClusterError, match="unhealthy on n3 because of a full disk"):
        full_disks.refuse_restart_with_full_disks(ctx, spec, Voters(frozenset(SERVERS[:3]), frozenset({"n1", "n2"})))
