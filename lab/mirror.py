"""Artifact mirror: an HTTP server with the packages, programs and container images that hosts install.

`python -m lab.mirror ADDRESS PORT DIRECTORY` serves a folder at one address.
"""

import gzip
import hashlib
import os
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab.image import ensure_image, image_key
from lab.machine.cloud_image import ensure_cloud_image
from lab.process import Daemon, made_once, output, put_link, run
from lab.registry import MANIFEST, write_registry
from lab.sources import machine_source
from lab.spec import LabError, LabSpec, System
from metalswarm.wait import Pending, Run, wait_until

CONSUL_VERSION = "1.15.4"
_STACKENGINE_VERSION = "1.0.0"
_FEATURES = ("nftables", "keepalived", "iputils-arping", "conntrack", "restic", "rclone", "python3", "lego")
_FEATURES += ("wireguard-tools", "wireguard-go")
_PACKAGES = {
    System.DEBIAN_12: ("docker.io", "busybox-static", "rsync", "attr", *_FEATURES),
    System.DEBIAN_13: ("docker.io", "docker-cli", "busybox-static", "rsync", "attr", *_FEATURES),
}
# What a host needs to be the boot host of emulated machines: programs, and the packages of a RAM system.
_BOOT_HOST = (
    "busybox-static",
    "ca-certificates",
    "cpio",
    "curl",
    "dnsmasq-base",
    "dosfstools",
    "e2fsprogs",
    "efibootmgr",
    "fdisk",
    "grub-common",
    "iproute2",
    "grub-efi-amd64-signed",
    "ipmitool",
    "ipxe",
    "kexec-tools",
    "kmod",
    "linux-image-amd64",
    "mdadm",
    "mtools",
    "nvme-cli",
    "openssh-client",
    "openssh-server",
    "openssl",
    "python3",
    "qemu-utils",
    "shim-signed",
    "udev",
    "util-linux",
    "xfsprogs",
    "xorriso",
    "xz-utils",
    "zstd",
)
# Every host unpacks the packages. Unpacking zstd takes a tenth of the time that Debian's own xz takes.
_COMPRESSION = ("-Zzstd", "-z1")
_INDEX_FORMAT = 2
"""Number to increase when the index changes, so that cached repositories are made again."""


def ensure_packages(
    cache: Path, system: System, run: Run, *, boot_host: bool = False, more: tuple[str, ...] = (), base: bool = True
) -> Path:
    """Return the folder with an apt repository for hosts of a system; a missing one is downloaded, about 60 MB.

    Packages of the hosts' image are left out.

    :param more: names of more packages.
    :param base: with Docker Engine and the other packages that Metalswarm installs.
    :param boot_host: with all packages for a boot host, and those of the image, 250 MB more. RAM systems and emulated
        machines are not made of that image.
    """
    image = ensure_image(cache, system, run)
    packages = (_PACKAGES[system] if base else ()) + (_BOOT_HOST if boot_host else ()) + more

    def make(partial: Path) -> None:
        run.progress(f"packages: fetching {', '.join(packages)} for {system}, and what they need")
        # apt with a state of its own: it knows the image's packages and not this machine's.
        state = partial / "apt"
        known = state / "nothing" if boot_host else image / "var/lib/dpkg/status"
        for part in ("lists/partial", "cache/archives/partial"):
            (state / part).mkdir(parents=True, exist_ok=True)
        (state / "nothing").touch()
        sources = state / "sources.list"
        sources.write_text(machine_source(system).lines)
        apt = [
            "apt-get",
            "-qq",
            *(f"-oDir::Etc::sourcelist={sources}", "-oDir::Etc::sourceparts=/dev/null"),
            *(f"-oDir::State={state}", f"-oDir::State::lists={state}/lists", f"-oDir::Cache={state}/cache"),
            *(f"-oDir::State::status={known}", "-oDebug::NoLocking=1"),
            "-oAPT::Sandbox::User=root",
        ]
        output([*apt, "update"])
        output([*apt, "install", "--yes", "--download-only", "--no-install-recommends", *packages])
        for package in (state / "cache/archives").glob("*.deb"):
            # In file names apt writes the colon of an epoch as %3a, which some web servers decode.
            _repack(package, partial / package.name.replace("%3a", "."))
        shutil.rmtree(state)
        index_repository(partial)

    kind = f"{image_key()} {packages} {_INDEX_FORMAT} {_COMPRESSION}{' whole' if boot_host else ''}"
    key = hashlib.sha256(kind.encode()).hexdigest()[:12]
    return made_once(cache / f"packages-{system}-{key}", make)


def _repack(package: Path, target: Path) -> None:
    """Write a package as `target`, with a compression that is quick to unpack."""
    content = package.with_suffix("")
    output(["dpkg-deb", "--raw-extract", str(package), str(content)])
    output(["dpkg-deb", *_COMPRESSION, "--build", str(content), str(target)])
    shutil.rmtree(content)


def index_repository(directory: Path) -> None:
    """Write Packages, Packages.gz and Release for the .deb files in `directory`."""
    stanzas = []
    for package in sorted(directory.glob("*.deb")):
        control = output(["dpkg-deb", "--field", str(package)]).rstrip("\n")
        content = package.read_bytes()
        digest = hashlib.sha256(content).hexdigest()
        stanzas.append(f"{control}\nFilename: ./{package.name}\nSize: {len(content)}\nSHA256: {digest}\n")
    # apt 2.6 can fail to read the last stanza of a short index, unless an empty line follows it.
    index = "".join(f"{stanza}\n" for stanza in stanzas).encode()
    (directory / "Packages").write_bytes(index)
    (directory / "Packages.gz").write_bytes(gzip.compress(index, mtime=0))
    # apt refuses a Release from the future, and a host's clock may be wrong.
    release = "Suite: lab\nDate: Thu, 01 Jan 1970 00:00:00 UTC\nSHA256:\n"
    for name in ("Packages", "Packages.gz"):
        content = (directory / name).read_bytes()
        release += f" {hashlib.sha256(content).hexdigest()} {len(content)} {name}\n"
    (directory / "Release").write_text(release)


def ensure_program(name: str) -> Path:
    """Return a program that `python -m tools` builds, such as `consul`; its progress is on standard error."""
    result = run([sys.executable, "-m", "tools", name], stdout=subprocess.PIPE)
    if result.returncode:
        raise LabError(f"{name} could not be built", seen=f"exit code {result.returncode}, see above")
    return Path(result.stdout.decode().strip())


def supplied_consul() -> tuple[str, Path] | None:
    """Return version and path of the Consul binary that METALSWARM_LAB_CONSUL names; None if it is not set."""
    if not (given := os.environ.get("METALSWARM_LAB_CONSUL")):
        return None
    binary = Path(given).expanduser().resolve()
    try:
        said = subprocess.run([binary, "version"], capture_output=True, errors="replace", timeout=30).stdout
    except (OSError, subprocess.TimeoutExpired) as error:
        said = str(error)
    if version := re.match(r"Consul v([\w.+-]+)", said):
        return version[1], binary
    raise LabError(
        f"METALSWARM_LAB_CONSUL={given} is not a Consul binary for this machine",
        seen=said.strip()[:200] or "`version` printed nothing",
        next_step="set it to the path of the unpacked `consul` program, or unset it",
    )


def offer(binary: Path, path: Path) -> None:
    """Link `path` to `binary`, and write its digest beside it in the format of sha256sum(1)."""
    path.parent.mkdir(parents=True, exist_ok=True)
    digest = path.with_name(path.name + ".sha256")
    if path.is_symlink() and Path(os.readlink(path)) == binary and digest.exists():
        return
    with binary.open("rb") as content:
        value = hashlib.file_digest(content, "sha256").hexdigest()
    digest.write_text(f"{value}  {path.name}\n")
    put_link(path, binary)


def fill_mirror(spec: LabSpec, run: Run) -> Path:
    """Return the folder to serve, filled with links into the cache."""
    www = spec.directory / "mirror" / "www"
    www.mkdir(parents=True, exist_ok=True)
    packages = ensure_packages(spec.cache, spec.system, run, boot_host=spec.emulated)
    put_link(www / spec.system, packages)
    images = made_once(packages.with_name(f"registry-{packages.name}"), lambda folder: write_registry(folder, packages))
    put_link(www / "v2", images / "v2")
    # Stacks that name the version of an earlier build keep it.
    for binary in (*sorted(spec.cache.glob("consul-*/consul")), ensure_program("consul")):
        offer(binary, www / "consul" / binary.parent.name.split("-")[1] / "consul")
    if supplied := supplied_consul():
        offer(supplied[1], www / "consul" / supplied[0] / "consul")
    offer(ensure_program("stackengine"), www / "stackengine" / _STACKENGINE_VERSION / "stackengine")
    if spec.emulated:
        offer(ensure_cloud_image(spec.cache, spec.system, run), www / "images" / f"{spec.system}.qcow2")
    return www


def mirror_daemon(spec: LabSpec) -> Daemon:
    directory = spec.directory / "mirror"
    return Daemon("artifact mirror", directory / "server.pid", directory / "server.log")


def mirror_answers(spec: LabSpec, *, timeout: float = 2.0) -> str | None:
    """Request the package index; None for success, else the error."""
    try:
        # The mirror is on this machine: its HTTP proxy must not be used.
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        request = urllib.request.Request(f"{spec.mirror_url}/{spec.system}/Packages", method="HEAD")
        with opener.open(request, timeout=timeout) as answer:
            server = str(answer.headers["Server"])
    except (urllib.error.URLError, OSError) as error:
        return str(error)
    return None if server.startswith(_Handler.server_version) else f"another version answers: {server}"


def ensure_mirror(spec: LabSpec, run: Run) -> bool:
    """Fill the mirror and start it unless it runs; True when it was started. Needs the network."""
    www = fill_mirror(spec, run)
    daemon = mirror_daemon(spec)
    if daemon.process() and mirror_answers(spec) is None:
        return False
    daemon.stop(run)
    daemon.start([sys.executable, "-m", "lab.mirror", str(spec.mirror_address), str(spec.mirror_port), str(www)], run)

    def probe() -> bool | Pending:
        if daemon.process() is None:
            raise LabError("the artifact mirror ended at its start", seen=daemon.log_end())
        fault = mirror_answers(spec)
        return Pending(fault) if fault else True

    wait_until(
        "the artifact mirror answers",
        probe,
        deadline=run.deadline(daemon.timeout),
        fail=lambda what, seen: LabError(f"the artifact mirror at {spec.mirror_url} does not answer", seen=seen),
        interval=0.05,
    )
    return True


class _Handler(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # BuildKit tries TLS first, and continues without it only if the refusal begins with a status line.
    default_request_version = "HTTP/1.0"
    # A mirror of another version is started anew. Increase the number when this class changes.
    server_version = "LabMirror/3"
    timeout = 60

    def guess_type(self, path: str | os.PathLike[str]) -> str:
        return MANIFEST if "/manifests/" in str(path) else super().guess_type(path)


class _Server(ThreadingHTTPServer):
    request_queue_size = 256


if __name__ == "__main__":
    address, port, directory = sys.argv[1:]
    with _Server((address, int(port)), partial(_Handler, directory=directory)) as server:
        server.serve_forever()
