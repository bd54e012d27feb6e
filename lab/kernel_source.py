"""Downloads the package with the newest Linux source of Debian's backports into a directory, and prints its name."""

import subprocess
import sys
from pathlib import Path

from lab.sources import download_packages
from lab.spec import System


def download_source(folder: Path) -> str:
    system = System.DEBIAN_13
    backports = f"{system.suite}-backports"
    download_packages(folder, system, backports, ["linux-source"])
    field = ["dpkg-deb", "--field", str(next(folder.glob("linux-source_*.deb"))), "Depends"]
    name = subprocess.run(field, capture_output=True, text=True, check=True).stdout.split()[0]
    download_packages(folder, system, backports, [name])
    return name


if __name__ == "__main__":
    sys.stdout.write(f"{download_source(Path(sys.argv[1]))}\n")
