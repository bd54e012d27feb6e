"""The example for ISC DHCP in the installation guide, read by ISC's own server."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.unit.docs.markdown import CHECKOUT, Document

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def dhcpd(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Give the program. Its Debian package is unpacked and not installed, because it would start a DHCP server."""
    if found := shutil.which("dhcpd"):
        return found
    folder = tmp_path_factory.mktemp("isc-dhcp-server")
    script = "apt-get -qq download isc-dhcp-server && dpkg -x isc-dhcp-server_*.deb ."
    done = subprocess.run(["sh", "-c", script], cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"apt has no isc-dhcp-server: {done.stderr.strip()}")
    return str(folder / "usr/sbin/dhcpd")


def test_isc_dhcp_accepts_the_example(dhcpd: str, tmp_path: Path) -> None:
    path = CHECKOUT / "docs/bare-metal/boot-network.md"
    document = Document(path, path.read_text(encoding="utf-8"))
    (example,) = [block.text for block in document.blocks if "next-server" in block.text]
    file = tmp_path / "dhcpd.conf"
    file.write_text(f"subnet 10.77.1.0 netmask 255.255.255.0 {{ range 10.77.1.100 10.77.1.110; }}\n{example}")
    done = subprocess.run([dhcpd, "-t", "-cf", str(file)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
