"""An image with Debian's Redis, built without a registry."""

from __future__ import annotations

import re
import subprocess
import tarfile
from pathlib import Path


def redis_root(folder: Path) -> Path:
    # The server and this checker are one program, which looks at its own name.
    return program_root(folder, "redis-tools", "usr/bin/redis-check-rdb", "redis-server")


def program_root(folder: Path, name: str, source: str, target: str) -> Path:
    """Write a root file system with one program of a package and its libraries, as a tar for `docker import`."""

    def run(*command: str | Path) -> str:
        return subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True).stdout

    missing = re.findall(r"^Inst (lib\S+)", run("apt-get", "--simulate", "install", name), re.MULTILINE)
    run("apt-get", "download", name, *missing)
    tree = folder / "tree"
    for package in folder.glob("*.deb"):
        run("dpkg-deb", "--extract", package, tree)
    program = tree / source
    search = ":".join({str(library.parent) for library in tree.rglob("lib*.so*")})
    libraries = re.findall(r"(?:(\S+) => )?(/\S+) \(0x", run("env", f"LD_LIBRARY_PATH={search}", "ldd", program))
    with tarfile.open(folder / "root.tar", "w", dereference=True) as out:
        out.add(program, target)
        for needed, library in libraries:
            # This machine may have a library in a directory that only its own ld.so.conf names.
            out.add(library, f"usr/lib/{needed}" if needed and "/" not in needed else library)
    return folder / "root.tar"
