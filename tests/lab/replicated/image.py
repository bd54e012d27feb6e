"""A stand-in for the official image of PostgreSQL: Debian 13 with the packages that the example installs."""

import hashlib
import shutil
from pathlib import Path
from subprocess import check_call, check_output

from lab.image import ensure_image
from lab.mirror import ensure_packages
from lab.process import made_once, put_link
from lab.registry import write_image
from lab.spec import LabSpec, System
from metalswarm.wait import Run

_INSTALLED = ("patroni", "python3-consul", "haproxy", "curl")
_UNUSED_PACKAGES = ("libllvm", "libz3", "locales", "perl", "libperl")
_UNUSED_PATHS = (
    *(f"usr/share/{name}" for name in ("doc", "man", "locale")),
    *(f"usr/lib/{name}" for name in ("postgresql/17/lib/bitcode", "systemd", "udev")),
    *("dev", "var/cache", "var/lib/apt"),
)
# A build in the lab reaches no package server. This accepts exactly the packages and versions that the image has.
_APT_GET = """#!/bin/sh
for word; do
  case $word in update | install | -*) continue ;; *=*) ;; *) word="$word=*" ;; esac
  for installed in {installed}; do
    case $installed in $word) continue 2 ;; esac
  done
  echo "no package $word"
  exit 100
done
"""
_START = {
    "Env": ["PATH=/usr/local/bin:/usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8"],
    "Entrypoint": ["docker-entrypoint.sh"],
    "Cmd": ["postgres"],
    "StopSignal": "SIGINT",
    "Volumes": {"/var/lib/postgresql/data": {}},
}


def offer_postgres(spec: LabSpec) -> None:
    """Add `postgres:17-trixie` to the lab's mirror, in place of the other stand-in of that name."""
    key = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    made = made_once(spec.cache / f"patroni-{key}", lambda directory: _make(spec, directory))
    put_link(spec.directory / "mirror/images/library/postgres", made / "image")


def _make(spec: LabSpec, directory: Path) -> None:
    root = directory / "root"
    check_call(["cp", "--archive", ensure_image(spec.cache, System.DEBIAN_13, Run()), root])
    packages = ensure_packages(spec.cache, System.DEBIAN_13, Run(), more=("postgresql-17", *_INSTALLED), base=False)
    for package in packages.glob("*.deb"):
        if not package.name.startswith(_UNUSED_PACKAGES):
            files = check_output(["dpkg-deb", "--fsys-tarfile", package])
            check_output(["tar", "--extract", "--keep-directory-symlink", "--directory", root], input=files)
    for path in _UNUSED_PATHS:
        shutil.rmtree(root / path, ignore_errors=True)
    (root / "usr/lib/postgresql/17/lib/llvmjit.so").unlink()  # without LLVM, it breaks pg_rewind
    versions = dict(package.name.split("_")[:2] for package in packages.glob("*.deb"))
    installed = (f"{name}={versions.get(name, 'of-the-base-system')}" for name in _INSTALLED)
    (root / "usr/bin/apt-get").write_text(_APT_GET.format(installed=" ".join(installed)))
    for name, line in (("passwd", "postgres:x:999:999::/var/lib/postgresql:/bin/sh"), ("group", "postgres:x:999:")):
        with (root / "etc" / name).open("a") as file:
            print(line, file=file)
    check_call(["install", "-d", "-o999", "-g999", root / "var/lib/postgresql", root / "var/lib/postgresql/data"])
    check_call(["chroot", root, "python3", "-m", "compileall", "-q", "/usr/lib/python3.13", "/usr/lib/python3"])
    write_image(directory / "image", ["17-trixie"], [check_output(["tar", "-C", root, "-c", "."])], _START)
    shutil.rmtree(root)
