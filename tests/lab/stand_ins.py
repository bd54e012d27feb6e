"""Stand-ins for the official images of Traefik, Python, PostgreSQL and Redis, with the real programs."""

import hashlib
import io
import re
import shutil
import sys
import tarfile
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from subprocess import check_output
from tempfile import TemporaryDirectory

from lab.image import ensure_image
from lab.mirror import ensure_packages
from lab.process import made_once, put_link
from lab.registry import busybox_root, write_image
from lab.spec import LabSpec
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.wait import Run
from tests.lab.postgres import BIN, postgres_root
from tools.acme import TRAEFIK_VERSION, traefik
from tools.packages import install_packages

_PYTHON_PACKAGES = ("pip==25.0.1", "pg8000==1.31.2", "scramp==1.4.5")
_DATA = "/var/lib/postgresql/data"
_START_POSTGRES = f"""
if [ ! -e {_DATA}/PG_VERSION ]; then
  echo "$POSTGRES_PASSWORD" >/data/password
  initdb -N -A md5 --pwfile /data/password {_DATA}
  echo 'host all all all md5' >>{_DATA}/pg_hba.conf
fi
exec postgres -D {_DATA} -h '*' -k ''
"""


def offer_images(spec: LabSpec, *names: str) -> None:
    """Add images to the lab's mirror of Docker Hub."""
    served, library = spec.directory / "mirror/www/v2", spec.directory / "mirror/images/library"
    library.mkdir(parents=True, exist_ok=True)
    put_link(library / "busybox", (served / "library/busybox").resolve())
    for name in names:
        put_link(library / name, ensure_stand_in(spec, name))
    put_link(served, library.parent)


def ensure_stand_in(spec: LabSpec, name: str) -> Path:
    def make(image: Path) -> None:
        with TemporaryDirectory() as work:
            _RECIPES[name](spec, image, Path(work))

    key = hashlib.sha256(Path(__file__).read_bytes() + f"{TRAEFIK_VERSION} {HttpsSpec.image}".encode()).hexdigest()[:12]
    return made_once(spec.cache / f"stand-in-{name}-{key}", make)


def _traefik(spec: LabSpec, image: Path, work: Path) -> None:
    """conda-forge's build needs no library, but the dynamic loader, which is in /lib64 or /lib.

    It gets the tag of the default image, whose patch release conda-forge may not have.
    """
    loader = _loader(spec)
    files = {"traefik": traefik(), f"lib64/{loader.name}": loader, f"lib/{loader.name}": loader}
    write_image(image, [HttpsSpec.image.partition(":")[2]], [_layer(files)], {"Entrypoint": ["/traefik"]})


def _python(spec: LabSpec, image: Path, work: Path) -> None:
    """It already has the packages of the example, so `pip install` needs no index."""
    packages, tree = ensure_packages(spec.cache, spec.system, Run()), work / "tree"
    for package in (*packages.glob("python3.13*.deb"), *packages.glob("lib*.deb")):
        check_output(["dpkg-deb", "-x", package, tree])
    program, library = tree / "usr/bin/python3.13", tree / "usr/lib/python3.13"
    (library / "EXTERNALLY-MANAGED").unlink()
    install_packages(Path(sys.executable), f"--target={work}/site", *_PYTHON_PACKAGES)
    files = {
        "usr/bin/python": program,
        "usr/bin/pip": b'#!/bin/sh\nexec python -m pip "$@" --no-index\n',
        "usr/lib/python3.13": library,
        "usr/lib/python3/dist-packages": work / "site",
        "etc/passwd": b"root:x:0:0::/:\nnobody:x:65534:65534::/:\n",
        "tmp/.keep": b"",
        **_libraries(spec, tree, [program, *library.glob("lib-dynload/*.so")]),
    }
    busybox = busybox_root(next(packages.glob("busybox-static_*.deb")))
    write_image(image, ["3.13-alpine"], [busybox, _layer(files)], {"Env": ["PATH=/usr/bin:/bin"]})


def _postgres(spec: LabSpec, image: Path, work: Path) -> None:
    root = postgres_root(spec, work).read_bytes()
    (work / "data").mkdir(mode=0o700)
    shutil.chown(work / "data", 999, 999)
    programs = {
        f"{BIN}/pg_isready": work / f"tree{BIN}/pg_isready",
        "/bin/flock": ensure_image(spec.cache, spec.system, Run()) / "usr/bin/flock",
        "/bin/docker-entrypoint.sh": f"#!/bin/sh -e{_START_POSTGRES}".encode(),
    }
    more = _layer({**programs, _DATA: work / "data"})
    start = {"Cmd": ["docker-entrypoint.sh", "postgres"], "Env": [f"PATH={BIN}:/bin"], "User": "postgres"}
    write_image(image, ["17"], [root, more], {**start, "StopSignal": "SIGINT", "Volumes": {_DATA: {}}})


def _redis(spec: LabSpec, image: Path, work: Path) -> None:
    packages = ensure_packages(spec.cache, spec.system, Run(), more=("redis-server", "busybox-static"), base=False)
    for package in packages.glob("*.deb"):
        check_output(["dpkg-deb", "-x", package, work])
    programs = {f"usr/bin/{name}": (work / "usr/bin" / name).resolve() for name in ("redis-server", "redis-cli")}
    files = _layer({**programs, **_libraries(spec, work, programs.values())})
    start = {"Cmd": ["redis-server"], "Env": ["PATH=/usr/bin:/bin"], "WorkingDir": "/data", "Volumes": {"/data": {}}}
    write_image(image, ["8"], [busybox_root(next(packages.glob("busybox-static_*.deb"))), files], start)


_RECIPES: dict[str, Callable[[LabSpec, Path, Path], None]] = {
    "traefik": _traefik,
    "python": _python,
    "postgres": _postgres,
    "redis": _redis,
}


def _loader(spec: LabSpec) -> Path:
    return next(ensure_image(spec.cache, spec.system, Run()).glob("usr/lib/*-linux-gnu/ld-linux*"))


def _libraries(spec: LabSpec, tree: Path, programs: Iterable[Path]) -> dict[str, Path]:
    loader = _loader(spec)
    search = f"{loader.parent}:{tree}/usr/lib/{loader.parent.name}"
    listed = "".join(check_output([loader, "--library-path", search, "--list", path], text=True) for path in programs)
    needed = {str(Path("/usr/lib", name)): Path(path).resolve() for name, path in re.findall(r"(\S+) => (\S+)", listed)}
    # The C library loads this one when a thread ends.
    return needed | {"/usr/lib/libgcc_s.so.1": loader.with_name("libgcc_s.so.1")}


def _layer(files: Mapping[str, Path | bytes]) -> bytes:
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for name, content in files.items():
            if isinstance(content, Path):
                archive.add(content, name)
            else:
                entry = tarfile.TarInfo(name)
                entry.size, entry.mode = len(content), 0o755
                archive.addfile(entry, io.BytesIO(content))
    return layer.getvalue()
