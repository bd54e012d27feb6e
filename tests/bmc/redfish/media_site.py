"""A boot service, a BMC and a server for installations from a virtual CD. The CD holds only the task's archive."""

import gzip
import re
import secrets
import subprocess
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import httpx
import pytest

from lab.redfish.media import FIRST_DEVICE, MANAGER, SYSTEM, VirtualMedia
from lab.redfish.resources import TARGETS, SystemSpec, documents
from lab.redfish.responder import Responder
from metalswarm.context import Context
from metalswarm.machine import install, media, preflight
from metalswarm.machine.boot import arm_boot, power_first
from metalswarm.machine.spec import MachineSpec
from metalswarm.netboot import boot_host
from metalswarm.netboot.server import service
from metalswarm.netboot.server.answers import prove
from metalswarm.netboot.task import MEDIUM_PREFIX, TEST_MEDIUM
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.ssh.process import Completed
from metalswarm.stored.host_records import HostRecords
from metalswarm.wait import Run
from tests.bmc.ipmi.conftest import PASSWORD, USER
from tests.bmc.ipmi.test_first_boot import System
from tests.unit.small_fleet import small_fleet
from tests.unit.ssh.loopback_sshd import make_key
from tests.waiting import Clock

MAC = "52:54:00:00:00:01"
ISO = (bytes(16 * 2048) + b"\x01CD001").ljust(17 * 2048, b"\0")
BOOT = {"host": "here", "method": "media", "interface": "eno2", "subnet": "10.0.0.0/24", "gateway": "10.0.0.254"}
POOL = {"purpose": "ready", "hosts": ["n1"], "generation": 1, "system": "debian-13"}
HTTP = httpx.Client(trust_env=False)


class _Leaping(Run):
    """A run whose pauses only put its clock forward."""

    def pause(self, seconds: float, *, host: str | None = None) -> None:
        super().pause(0, host=host)
        self.clock.ahead += max(0.0, seconds)


class _RunningSystem(System):
    """Runs the test of its connection on this machine."""

    def run(self, argv: list[str], **how: object) -> Completed:
        if argv[0] == "test":
            return super().run(argv, **how)
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        return Completed(done.returncode, done.stdout, done.stderr)


@dataclass
class Site:
    """:ivar reaches: the server's RAM system reaches the boot service.
    :ivar booted: URL and settings of each CD that the server has booted.
    """

    ctx: Context
    bmc: Responder
    folder: Path
    lines: list[str]
    reaches: bool = True
    booted: list[dict[str, str]] = field(default_factory=list)

    @property
    def spec(self) -> MachineSpec:
        return MachineSpec.of(self.ctx.fleet, "n1")

    @property
    def records(self) -> HostRecords:
        return HostRecords(self.folder / "records")

    def arm(self) -> None:
        arm_boot(self.ctx, self.spec, self.records)

    def start(self) -> None:
        power_first(self.ctx, self.spec, self.records)

    def install(self) -> None:
        self.arm()
        self.start()

    def firmware(self) -> None:
        if url := self.bmc.media.booted(self.bmc.machine.override):
            archive = gzip.decompress(HTTP.get(url).content.removeprefix(ISO)).decode()
            self.booted.append({"cd": url, **dict(re.findall(r"(\w+)='?([^'\n]*)", archive))})
            if self.reaches:
                self.ask_for_task()

    def ask_for_task(self) -> int:
        settings = self.booted[-1]
        query = {"mac": settings["macs"], "nonce": "1", "proof": prove(settings["secret"], "start 1")}
        return HTTP.post(f"{settings['url']}/start", params=query).status_code

    def leftovers(self) -> list[str]:
        """List media and boot settings in the BMC, and CDs on the boot host."""
        found = [drive.image for drive in self.bmc.media.drives]
        found += [self.bmc.machine.override["BootSourceOverrideEnabled"], self.bmc.media.attributes[FIRST_DEVICE]]
        found += map(str, self.folder.glob("media/*"))
        return [each for each in found if each not in ("", "Disabled", "Normal")]


@pytest.fixture
def boot_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    folder = tmp_path / "shop.prod.eno2"
    for name in ("tasks", "logs", "machines", "hardware", "../loaders"):
        (folder / name).mkdir(parents=True)
    (folder / "address").write_text("127.0.0.1")
    (folder / "serving").touch()
    (tmp_path / "loaders" / TEST_MEDIUM).write_bytes(ISO)

    def make_medium(ctx: Context, boot: object, host: str, archive: bytes) -> str:
        file = folder / "media" / host / f"{MEDIUM_PREFIX}{secrets.token_hex(16)}.iso"
        file.parent.mkdir(parents=True)
        file.write_bytes(ISO + archive)
        return file.name

    monkeypatch.setattr(media, "make_medium", make_medium)
    monkeypatch.setattr(boot_host, "_ROOT", str(tmp_path))
    monkeypatch.setattr(boot_host.os, "geteuid", lambda: 0)
    for module in (install, preflight):
        monkeypatch.setattr(module, "ensure_service", lambda *_: None)
    monkeypatch.setattr(service, "PORT", 0)
    with service._Server(folder, "127.0.0.1") as server:
        monkeypatch.setattr(media, "PORT", server.server_address[1])
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield folder
        server.shutdown()


@pytest.fixture
def make_site(boot_folder, redfish, tmp_path, monkeypatch) -> Callable[..., Site]:
    """Give a function that makes the site. Its other keywords are those of VirtualMedia."""
    make_key(tmp_path / "key")
    config = {"metalswarm:ssh-default": (tmp_path / "key").read_text(), "metalswarm:bmc-default": f"{USER}:{PASSWORD}"}
    monkeypatch.setattr(Context, "ssh", _RunningSystem())

    def make(maker="Lab", firmware="1.2", targets=TARGETS, boot=(), pool=(), entry=None, **how: Any) -> Site:
        tree = documents([SystemSpec(manufacturer=maker)])
        tree[MANAGER]["FirmwareVersion"] = firmware
        tree[SYSTEM]["Boot"]["BootSourceOverrideTarget@Redfish.AllowableValues"] = targets
        bmc, lines = redfish(tree=tree, media=VirtualMedia(**how)), []
        entry = entry or {"protocol": "redfish", "port": bmc.port, "fingerprint": bmc.certificate.fingerprint}
        wanted = {"inventory": ["inventory.yaml"], "boot": BOOT | dict(boot), "pools": {"web": POOL | dict(pool)}}
        fleet = small_fleet(
            tmp_path, wanted, n1={"macs": [MAC], "blank": True, "bmc": {"address": "127.0.0.1", **entry}}
        )
        fleet = replace(fleet, deadlines=replace(fleet.deadlines, boot=20))
        run = _Leaping(progress=lines.append, clock=Clock())
        site = Site(
            Context.open(fleet, Credentials.from_config(config, {}), run, folder=tmp_path), bmc, boot_folder, lines
        )
        reset = bmc.machine.reset
        bmc.machine.reset = lambda kind: (reset(kind), kind == "On" and site.firmware())
        return site

    return make
