"""The boot host: preparation and removal of its service."""

import hashlib
import json
import os
import platform
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from metalswarm.context import Context
from metalswarm.errors import SILENT, HostError, HostFault
from metalswarm.host.job import Job, run_job, run_local_job
from metalswarm.host.python_program import PythonProgram
from metalswarm.host.service import ensure_active, ensure_units, remove_unit
from metalswarm.netboot.server.dnsmasq import find_address
from metalswarm.netboot.task import PORT
from metalswarm.paths import path_exists
from metalswarm.script_files import read_script
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.sections.installation import LOOPBACK, BootMethod, BootSpec, Dhcp, System
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Pending, Run, wait_until

# Tests that use the same machine as their boot host set the variable.
_ROOT = f"{os.environ.get('METALSWARM_TEST_VAR_LIB', '/var/lib')}/metalswarm-boot"
_START_SECONDS = 30.0
BOOT_PROGRAM = PythonProgram(
    "metalswarm.netboot.server.__main__", ("host/hardware.sh", "netboot/server/*.sh", "netboot/ram/*.sh")
)

_UNIT = """\
[Unit]
Description=Metalswarm boot service on {interface}
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
ExecStart=/usr/bin/python3 {folder}/boot.pyz serve {folder}
Restart=always
RestartSec=2

[Install]
WantedBy=multi-user.target
"""

_PYTHON = read_script(__package__, "install_python.sh")
_PYTHON_SECONDS = 400.0

# Standard input: the file. Argument: its path.
_PUT = """
mkdir -p "$(dirname "$1")"
cat >"$1.new"
chmod 644 "$1.new"
mv "$1.new" "$1"
"""

TELL_DNSMASQ = read_script(__package__, "tell_dnsmasq.sh")


def _name(ctx: Context, boot: BootSpec) -> str:
    """Return the name of a service on its boot host, which may have several."""
    return f"{ctx.fleet.owner.replace('/', '.')}.{boot.interface}"


def _folder(ctx: Context, boot: BootSpec) -> str:
    return f"{_ROOT}/{_name(ctx, boot)}"


def _unit(ctx: Context, boot: BootSpec) -> str:
    return f"metalswarm-boot-{_name(ctx, boot)}.service"


def _connect(ctx: Context, boot: BootSpec, *, seconds: float | None = None) -> Ssh | None:
    """Connect to the boot host. None for this workstation.

    :param seconds: deadline; None for that of SSH.
    """
    if boot.access is None:
        return None
    # The state of Pulumi may have an older login.
    current = next((each.access for each in ctx.fleet.boot if each.access and each.place == boot.place), boot.access)
    access = ctx.access(boot.access.host) if ctx.fleet.facts(boot.access.host) else current
    return ctx.ssh.connect(access, deadline=ctx.run.deadline(seconds or ctx.fleet.deadlines.ssh))


def _script(
    ssh: Ssh | None, text: str, *arguments: str, stdin: bytes = b"", check: bool = True, timeout: float = 60
) -> str:
    """Run a shell script as root on the boot host and return its output."""
    if ssh is not None:
        return ssh.script(text, *arguments, stdin=stdin, check=check, timeout=timeout).stdout
    if platform.system() != "Linux":
        raise HostError(
            "the boot service cannot run on this workstation, because it needs Linux",
            fault=HostFault.SETUP,
            seen=f"the operating system is {platform.system()}",
            next_step="set `boot.host` to a Linux host with SSH in the network of the servers",
        )
    if os.geteuid() != 0:
        raise HostError(
            "the boot service needs root on this workstation",
            fault=HostFault.AUTH,
            seen=f"user {os.geteuid()}",
            next_step="open a shell as root with `sudo -E -s`, then run again; or set `boot.host` to a host with SSH",
        )
    command = ["sh", "-euc", text, "sh", *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, check=False, timeout=timeout)
    if check and done.returncode:
        raise HostError(
            f"a script of the boot service failed with status {done.returncode}",
            fault=HostFault.COMMAND,
            seen=done.stderr.decode(errors="replace").strip()[-500:],
            next_step="run the same command again, which continues",
        )
    return done.stdout.decode(errors="replace")


def run_script(
    ctx: Context,
    boot: BootSpec,
    text: str,
    *arguments: str,
    stdin: bytes = b"",
    timeout: float = 60,
    login_seconds: float | None = None,
) -> str:
    """Run a shell script on the boot host and return its output. Its first argument is the service's directory."""
    ssh = _connect(ctx, boot, seconds=login_seconds)
    return _script(ssh, text, _folder(ctx, boot), *arguments, stdin=stdin, timeout=timeout)


def _put(ssh: Ssh | None, path: str, content: bytes) -> None:
    """Write a file on the boot host."""
    _script(ssh, _PUT, path, stdin=content)


def ensure_service(ctx: Context, boot: BootSpec, images: Iterable[System]) -> None:
    """Install what the boot host lacks, fetch the images, and start the service. Does it once in a run.

    :raises HostError: the boot host cannot be reached, has another system than Debian or Ubuntu, or a step failed.
    """
    service = ctx.shared(_Services).get(boot)
    with service.preparing:
        wanted = {image.folder: image for image in images if not image.installer}
        if service.images is None or not service.images.issuperset(wanted):
            if service.failed:
                raise service.failed
            try:
                _prepare(ctx, boot, wanted.values())
            except HostError as error:
                service.failed = error if error.fault in SILENT else None
                raise
            service.images = {*wanted, *(service.images or ())}


def _prepare(ctx: Context, boot: BootSpec, images: Iterable[System]) -> None:
    ssh, folder = _connect(ctx, boot), _folder(ctx, boot)
    if lacking := _script(ssh, _PYTHON, timeout=_PYTHON_SECONDS).strip():
        raise HostError(
            "the boot host needs apt and Python 3.11",
            fault=HostFault.NOT_READY,
            host=boot.place,
            seen=lacking,
            next_step="set `boot.host` to a host with Debian 12, Ubuntu 24.04 or later",
        )
    links = json.loads(_script(ssh, "ip -json -4 address"))
    if find_address(links, boot) is None:
        addresses = [(link["ifname"], each) for link in links for each in link.get("addr_info", ())]
        fitting = [name for name, each in addresses if boot.subnet and boot.serves(each["local"])]
        raise HostError(
            f"interface {boot.interface} has no IPv4 address{f' in {boot.subnet}' if boot.subnet else ''}",
            fault=HostFault.NOT_READY,
            host=boot.place,
            seen="; ".join(f"{name} {each['local']}/{each['prefixlen']}" for name, each in addresses),
            next_step=f"set `boot.interface: {fitting[0]}` in the stack file"
            if fitting
            else f"give {boot.interface} an address in the servers' network",
        )
    if ssh is not None and boot.interface != LOOPBACK:
        _refuse_other_stack(ctx, ssh, boot)
    program, settings = BOOT_PROGRAM.archive, json.dumps(encode(boot)).encode()
    wanted = json.dumps([encode(image) for image in images]).encode()
    _put(ssh, f"{folder}/boot.pyz", program)
    _put(ssh, f"{folder}/images.json", wanted)
    media = " --media" if boot.method is BootMethod.MEDIA else ""
    script = f"exec python3 {folder}/boot.pyz prepare {_ROOT} {folder}/images.json{media}"
    version = hashlib.sha256(program + wanted + media.encode()).hexdigest()
    job = Job(f"prepare-boot-{_name(ctx, boot)}", script, ctx.fleet.deadlines.boot, version=version)
    if ssh is None:
        run_local_job(ctx, boot.place, job)
    else:
        run_job(ctx, ssh.access, job)
    _script(ssh, 'cd "$1" && mkdir -p tasks machines logs hardware && chmod 700 tasks', folder)
    _put(ssh, f"{folder}/reserved", "".join(f"{address}\n" for address in _reserved(ctx, boot)).encode())
    _script(ssh, f'cd "$1"\n{TELL_DNSMASQ}', folder)
    _put(ssh, f"{folder}/service.json", settings)
    if ssh is None:
        ctx.shared(_Services).get(boot).start(folder)
        return
    unit = _unit(ctx, boot)
    changed = ensure_units(ssh, {unit: _UNIT.format(interface=boot.interface, folder=folder)})
    # An interrupted run may have written the files without a restart.
    serving = _script(ssh, 'cat "$1/serving" 2>/dev/null || true', folder)
    changed |= serving != hashlib.sha256(program + settings).hexdigest()
    ensure_active(ssh, unit, deadline=ctx.run.deadline(_START_SECONDS), restarted=changed)


def _reserved(ctx: Context, boot: BootSpec) -> list[str]:
    """List the addresses that the service must not lend to other machines while their owners are off."""
    if boot.dhcp is not Dhcp.FULL:
        return []
    hosts = (*ctx.fleet.hosts.values(), *ctx.fleet.unmanaged.values())
    addresses = {boot.gateway, *boot.dns, *(host.access.own_address for host in hosts)}
    return sorted(address for address in addresses if address and boot.serves(address))


def _refuse_other_stack(ctx: Context, ssh: Ssh, boot: BootSpec) -> None:
    """Refuse an interface that has a service already: two of them would answer the same requests."""
    own, pattern = f"{_folder(ctx, boot)}/service.json", f'"interface": "{boot.interface}"'
    files = _script(ssh, 'grep -lF "$2" "$1"/*/service.json 2>/dev/null || true', _ROOT, pattern).split()
    for file in files:
        if file != own:
            other = file.split("/")[-2].removesuffix(f".{boot.interface}")
            raise HostError(
                f"interface {boot.interface} is served by the stack {other}",
                fault=HostFault.NOT_OURS,
                host=boot.place,
                tried=[f"read {file}"],
                next_step=f"set another `boot.interface` in the stack file; or delete {file} there if {other} is gone",
            )


def keep_serving(ctx: Context, boot: BootSpec) -> None:
    """Start a prepared service on this workstation if it does not run. systemd does it on another host."""
    folder = _folder(ctx, boot)
    if boot.access is None and path_exists(Path(folder, "service.json")):
        ctx.shared(_Services).get(boot).start(folder)


def remove_service(ctx: Context, boot: BootSpec, *, moves: bool = False) -> None:
    """Stop the service and remove its files. Debian packages stay.

    :param moves: another interface of the same host follows, and needs the images.
    """
    ssh, folder = _connect(ctx, boot, seconds=ctx.fleet.deadlines.evict), _folder(ctx, boot)
    service = ctx.shared(_Services).get(boot)
    with service.preparing:
        present = _script(ssh, 'cat "$1/service.json" 2>/dev/null || true', folder)
        if present and decode(BootSpec, json.loads(present)).subnet != boot.subnet:
            return  # A service with another network has its own resource, which has taken over the interface.
        if ssh is None:
            service.stop()
        else:
            remove_unit(ssh, _unit(ctx, boot), deadline=ctx.run.deadline(_START_SECONDS))
        _script(ssh, 'rm -rf "$1"', folder)
        if not moves:
            # The images and the RAM system go with the last service.
            _script(ssh, 'ls "$1"/*/images.json >/dev/null 2>&1 || rm -rf "$1"', _ROOT)
        service.images = None


def read_kernels(ctx: Context, boot: BootSpec, image: System) -> tuple[str, str]:
    """Return the kernel releases of the ramdisk and of an image on a prepared boot host. The image's may be empty."""
    ssh = _connect(ctx, boot)
    facts = json.loads(_script(ssh, 'cat "$1"', f"{_ROOT}/images/{image.folder}/image.json"))
    return _script(ssh, 'cat "$1"', f"{_ROOT}/ram/release").strip(), facts.get("kernel", "")


def service_address(ctx: Context, boot: BootSpec) -> str:
    """Return the IP address at which the running service listens."""
    return run_script(ctx, boot, 'cat "$1/address"')


@contextmanager
def reach_service(ctx: Context, boot: BootSpec) -> Iterator[Path | tuple[str, int]]:
    """Yield where this workstation reaches the running service: a Unix socket, or an address with its port."""
    ssh, address = _connect(ctx, boot), service_address(ctx, boot)
    if ssh is None:
        yield address, PORT
    else:
        with ssh.tunnel_port(PORT, address) as path:
            yield path


class _Service:
    """A boot service in this run.

    With `boot.host: here` it is a child of this process.

    :ivar preparing: held while its boot host is prepared.
    :ivar images: folders of the images that it has; None before it is prepared.
    :ivar failed: its boot host does not answer. Other hosts do not wait for it again.
    """

    def __init__(self) -> None:
        self.preparing = threading.Lock()
        self.images: set[str] | None = None
        self.failed: HostError | None = None
        self._lock = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, folder: str) -> None:
        """Start the service unless it runs, and wait until it serves.

        :raises HostError: it ended, with its last words.
        """
        log = Path(folder, "service.log")
        with self._lock:
            if self._process is None or self._process.poll() is not None:
                # Its standard input ends with this process, whatever kills it.
                command = [sys.executable, "-I", f"{folder}/boot.pyz", "serve", folder, "--until-eof"]
                with log.open("wb") as output:
                    self._process = subprocess.Popen(
                        command, stdin=subprocess.PIPE, stdout=output, stderr=output, start_new_session=True
                    )
            # Other callers wait too: only a service that serves has marked the tasks of earlier runs as old.
            process = self._process

        def serves() -> bool | Pending:
            said = log.read_text(errors="replace").strip()
            if process.poll() is not None:
                in_use = "`sudo ss -lnptu` names the program that uses its port: stop that program, then run again"
                raise HostError(
                    "the boot service does not start",
                    fault=HostFault.NOT_READY,
                    seen=said[-500:],
                    next_step=in_use
                    if "in use" in said
                    else f"run the same command again. If it fails again, read {log}",
                )
            return "serves" in said or Pending(said[-200:] or "starting")

        wait_until(
            "the boot service runs",
            serves,
            deadline=Run().deadline(_START_SECONDS),
            fault=HostFault.NOT_READY,
            interval=0.05,
        )

    def stop(self) -> None:
        with self._lock:
            process, self._process = self._process, None
        if process and process.stdin:
            process.stdin.close()
            process.wait(timeout=_START_SECONDS)


class _Services:
    """The boot services of this run. Those on this workstation end with it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._services: dict[tuple[str, str], _Service] = {}

    def get(self, boot: BootSpec) -> _Service:
        with self._lock:
            return self._services.setdefault((boot.place, boot.interface), _Service())

    def close(self) -> None:
        for service in self._services.values():
            service.stop()
