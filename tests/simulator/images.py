"""The timer that removes old images. It is installed, but never runs."""

from metalswarm.features.images.plan import Seen

_TIMER = "/etc/systemd/system/metalswarm-images.timer"


def observe(feature):
    found = feature.ssh.read(_TIMER)
    return Seen(found is not None, found == str(feature.spec).encode())


def apply(feature):
    feature.ssh.check()
    feature.ssh.host.files.pop(_TIMER, None)
    if feature.spec is not None:
        feature.ssh.host.files[_TIMER] = str(feature.spec).encode()
    return ""
