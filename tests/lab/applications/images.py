"""Stand-ins for the base images of Wagtail and Miniflux, and the files that their makers publish."""

import hashlib
import io
import shutil
import sys
import tarfile
from collections.abc import Sequence
from pathlib import Path
from subprocess import check_output

from lab.image import ensure_image
from lab.mirror import ensure_packages
from lab.process import made_once, put_link
from lab.registry import busybox_root, write_image
from lab.spec import LabSpec
from metalswarm.wait import Run
from tests.lab.stand_ins import offer_images
from tools.packages import install_packages

REQUIREMENTS = ("wagtail==8.1.1", "django==5.2.20", "gunicorn==27.0.1", "psycopg[binary]==3.3.11", "tzdata")
_SITE = "usr/local/lib/python3.13/dist-packages"
_C_LIBRARIES = ("ld-linux*", "lib[cmz].so.*", "libdl.*", "libpthread.*", "libresolv.*", "librt.*", "libgcc_s.*")
_START = {"Cmd": ["sh"], "Env": ["PATH=/usr/local/bin:/usr/bin:/bin"]}


def offer_base_images(spec: LabSpec, application: str) -> Path:
    """Add an application's images to the lab's mirror. Return Wagtail's new project, or Miniflux's program."""
    key = hashlib.sha256(Path(__file__).read_bytes()).hexdigest()[:12]
    make = {"miniflux": _make_miniflux, "wagtail": _make_wagtail}[application]
    made = made_once(spec.cache / f"{application}-{key}", lambda directory: make(spec, directory))
    offer_images(spec, "traefik", "postgres")
    for image in (made / "images").iterdir():
        put_link(spec.directory / "mirror/images/library" / image.name, image)
    return made / "project"


def _make_miniflux(spec: LabSpec, directory: Path) -> None:
    system, root = ensure_image(spec.cache, spec.system, Run()), directory / "root"
    _add_debian(root, system, ensure_packages(spec.cache, spec.system, Run()))
    write_image(directory / "images/debian", ["trixie-slim"], [_archive(root)], _START)
    shutil.rmtree(root)
    _copy_miniflux(spec, directory / "project")


def _make_wagtail(spec: LabSpec, directory: Path) -> None:
    system, root = ensure_image(spec.cache, spec.system, Run()), directory / "root"
    packages = ensure_packages(spec.cache, spec.system, Run())
    _add_debian(root, system, packages)
    _add_python(root, system, packages)
    _start_wagtail_project(root, directory / "project")
    write_image(directory / "images/python", ["3.13-slim"], [_archive(root)], _START)
    shutil.rmtree(root)


def _add_debian(root: Path, system: Path, packages: Path) -> None:
    """Write busybox and the C library."""
    with tarfile.open(fileobj=io.BytesIO(busybox_root(next(packages.glob("busybox-static_*.deb"))))) as busybox:
        busybox.extractall(root)
    _copy_libraries(root, system, _C_LIBRARIES)
    loader = next(root.glob("usr/lib/*-linux-gnu/ld-linux*"))
    for name in ("etc", "lib", "lib64", "tmp"):
        (root / name).mkdir()
    for name in ("lib", "lib64"):
        (root / name / loader.name).symlink_to(f"/{loader.relative_to(root)}")
    (root / "tmp").chmod(0o1777)
    (root / "etc/passwd").write_text("root:x:0:0::/:\nnobody:x:65534:65534::/tmp:\n")
    (root / "etc/group").write_text("root:x:0:\nnogroup:x:65534:\n")


def _add_python(root: Path, system: Path, packages: Path) -> None:
    """The packages of the project are installed already, so that `pip install` needs no index."""
    for pattern in ("python3.13*", "libpython3.13*", "libexpat1_*", "libffi8_*", "libsqlite3-0_*"):
        for package in packages.glob(f"{pattern}.deb"):
            check_output(["dpkg-deb", "--extract", package, root])
    others = ("ssl", "crypto", "zstd", "bz2", "lzma", "uuid", "stdc++", "expat", "ffi", "sqlite3")
    _copy_libraries(root, system, [f"lib{name}.so.*" for name in others])
    (root / "usr/lib/python3.13/EXTERNALLY-MANAGED").unlink()
    platform = ["--python-version=3.13", "--only-binary=:all:", "--link-mode=copy"]
    install_packages(Path(sys.executable), f"--target={root / _SITE}", *platform, "pip==25.0.1", *REQUIREMENTS)
    (root / "usr/bin/python").symlink_to("python3.13")
    for name, options in (("pip", " --no-index"), ("gunicorn", "")):
        (root / "usr/bin" / name).write_text(f'#!/bin/sh\nexec python -m {name} "$@"{options}\n')
        (root / "usr/bin" / name).chmod(0o755)
    # Translations are two thirds of the files.
    for language in [*(root / _SITE).glob("**/locale/*/LC_MESSAGES")]:
        if language.parent.name != "en":
            shutil.rmtree(language)
    _python(root, "-m", "compileall", "-qx", "/(project_template|tests?)/", "/usr/lib/python3.13", f"/{_SITE}")


def _start_wagtail_project(root: Path, project: Path) -> None:
    (root / "project").mkdir()
    _python(root, f"/{_SITE}/wagtail/bin/wagtail.py", "start", "mysite", "/project")
    (root / "project").rename(project)
    (project / "requirements.txt").write_text("".join(f"{line}\n" for line in REQUIREMENTS))


def _copy_miniflux(spec: LabSpec, project: Path) -> None:
    packages = ensure_packages(spec.cache, spec.system, Run(), more=("miniflux",), base=False)
    check_output(["dpkg-deb", "--extract", next(packages.glob("miniflux_*.deb")), project])
    (project / "usr/bin/miniflux").rename(project / "miniflux")
    for directory in filter(Path.is_dir, [*project.iterdir()]):
        shutil.rmtree(directory)


def _copy_libraries(root: Path, system: Path, patterns: Sequence[str]) -> None:
    for library in (path for pattern in patterns for path in system.glob(f"usr/lib/*-linux-gnu/{pattern}")):
        copy = root / library.relative_to(system)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if not copy.exists():
            shutil.copy(library, copy, follow_symlinks=False)


def _python(root: Path, *arguments: str) -> None:
    check_output(["chroot", root, "/usr/bin/python", "-P", *arguments])


def _archive(root: Path) -> bytes:
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for path in sorted(root.iterdir()):
            archive.add(path, path.name)
    return layer.getvalue()
