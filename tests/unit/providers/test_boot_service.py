import pytest

from metalswarm.providers.boot_service import BootServiceProvider
from metalswarm.settings.codec import encode
from metalswarm.settings.models.boot_model import SYSTEMS
from metalswarm.settings.sections.installation import BootSpec
from tests.unit.providers.wire import arriving

ROCKY = "https://dl.rockylinux.org/pub/rocky/9/images/x86_64"
CENTOS = "https://cloud.centos.org/centos/9-stream/x86_64/images/CentOS-Stream-GenericCloud-9-latest.x86_64.qcow2"
DEBIAN = encode(SYSTEMS["debian-13"].resolve())


def service(*images: dict[str, str]) -> dict[str, object]:
    return arriving({"owner": "shop/prod", "service": encode(BootSpec("eno2")), "images": [*images]})


@pytest.mark.parametrize(
    ("stored", "system"),
    [
        ({"url": f"{ROCKY}/Rocky-9-GenericCloud.latest.x86_64.qcow2", "digest": f"{ROCKY}/CHECKSUM"}, "rocky-9"),
        ({"url": CENTOS, "digest": f"{CENTOS}.SHA256SUM"}, "centos-9"),
    ],
)
def test_another_image_of_the_same_system_changes_no_stack(stored: dict[str, str], system: str) -> None:
    current = encode(SYSTEMS[system].resolve())
    assert current["url"] != stored["url"]
    provider = BootServiceProvider()
    before, after = service(DEBIAN, stored), service(*sorted((DEBIAN, current), key=lambda image: image["url"]))
    assert not provider.diff("x", before, after).changes
    assert provider.diff("x", before, service(DEBIAN)).changes
