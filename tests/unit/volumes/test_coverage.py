"""Each writable mount is backed up, excluded, or named."""

import pytest

from metalswarm.compose.services.volumes import Consumer
from metalswarm.model.labels import DISPOSABLE, PINNED
from metalswarm.model.volume import Mount
from metalswarm.volumes.decisions.coverage import find_gaps, with_anonymous

NAMED, BIND = Mount("volume", "shop_data", "/data"), Mount("bind", "/srv/wiki", "/data")
DEVICE = Mount("volume", "shop_media", "/media", options={"o": "bind", "device": "/srv/media"})


def gaps(*mounts, pinned=False, obstacle="", exclude=()):
    service = Consumer("shop_db", obstacle).mounting(mounts, {PINNED: "true"} if pinned else {})
    return [*find_gaps(service, mounts, () if obstacle else service.written, exclude)]


@pytest.mark.parametrize(
    ("mount", "service", "reason"),
    [
        (BIND, {}, PINNED),
        (DEVICE, {}, PINNED),
        (NAMED, {"obstacle": "several replicas"}, "several replicas"),
        (BIND, {"obstacle": "global service", "pinned": True}, "global service"),
        (Mount("volume", "disk", "/data", options={"device": "/dev/sdb"}), {"pinned": True}, "mount options"),
        (Mount("volume", "share", "/data", options={"type": "nfs", "device": ":/shop"}), {}, "mount options"),
        (Mount("volume", "block", "/data", driver="rexray"), {}, "another driver"),
        (Mount("volume", "slot-{{.Task.Slot}}", "/data"), {}, "not bound"),
        (Mount("volume", "", "/cache"), {"pinned": True}, "only named volumes"),
    ],
)
def test_a_mount_without_backup_is_named_until_it_is_excluded(mount, service, reason):
    (gap,) = gaps(mount, **service)
    assert (reason in gap.reason, gap.inside) == (True, "")
    assert gaps(mount, **service, exclude=[gap.exclude]) == []


def test_saved_data_and_mounts_without_data_are_not_named():
    assert gaps(NAMED, BIND, DEVICE, pinned=True) == []
    cache = Mount("volume", "cache", "/cache", labels={DISPOSABLE: "true"})
    socket, static = Mount("bind", "/var/run/docker.sock", "/s"), Mount("bind", "/srv/www", "/www", read_only=True)
    assert gaps(cache, socket, static, Mount("tmpfs", "", "/run")) == []


@pytest.mark.parametrize("outer", [NAMED, BIND])
def test_a_volume_of_the_image_hides_data_only_inside_a_saved_mount(outer):
    inner, beside = gaps(*with_anonymous([outer], ["/data/pgdata", "/database"]), pinned=True)
    assert (outer.source in inner.inside, beside.inside) == (True, "")
