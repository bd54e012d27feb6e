"""Benchmark of installations over the network, on emulated servers (`make bench-netboot`)."""

import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from bench.figures import memory_gib, put_section, say
from lab.api import Lab
from lab.spec import Firmware, LabSpec
from metalswarm.netboot.task import PORT
from tests.engine.project import CHECKOUT
from tests.lab.stack import LabStack
from tests.lab.test_netboot import ROOT, fleet, folder_of
from tools.pulumi import pulumi

TURNS = 3
MANY = 20

TEXT = """## Installation over the network

`make bench-netboot` ({cores} cores, {memory} GiB, {turns} rounds), with Debian 13 on servers emulated without
KVM. Real servers spend most of their time in firmware. Seconds after power-on:

| firmware | boot loader | ramdisk | disk written | SSH |
|---|---|---|---|---|
{modes}

Each server downloads {size} MB: {parts}. The shared cores limit the rate.

| servers | download | per server |
|---|---|---|
{clients}
"""


def spec(firmware: Firmware) -> LabSpec:
    return LabSpec(
        name="benetb",
        hosts=1,
        **{firmware.value: 1},  # type: ignore[arg-type]
        subnet=IPv4Network("10.42.0.0/24"),
        bmc_base=IPv4Address("127.0.42.0"),
        directory=CHECKOUT / ".metalswarm" / "bench-netboot",
    )


@contextmanager
def installing(firmware: Firmware, engine: Path) -> Iterator[LabStack]:
    """Give a stack with one server that has no system."""
    lab = Lab.from_spec(spec(firmware))
    lab.down()
    with tempfile.TemporaryDirectory(prefix="metalswarm-bench-") as folder:
        try:
            lab.up()
            wanted = fleet(lab)
            wanted["pools"]["web"]["hosts"] = ["n1"]
            yield LabStack(Path(folder) / "stack", engine, lab, wanted)
        finally:
            lab.down()


def install(stack: LabStack, generation: int) -> list[float]:
    """Install the server, and return the seconds from power-on to each step."""
    stack.fleet["pools"]["web"]["generation"] = generation
    answered: list[float] = []
    record = folder_of(stack) / "logs" / "n1"

    def wait_for_ssh() -> None:
        # The old system answers until the new one is on the disk.
        while not (record.exists() and '"installed"' in record.read_text()):
            time.sleep(0.2)
        stack.lab.host("n1").wait_for_ssh(seconds=600)
        answered.append(time.time())

    watch = threading.Thread(target=wait_for_ssh, daemon=True)
    record.unlink(missing_ok=True)
    watch.start()
    stack.up(timeout=1200).expect()
    watch.join()
    lines = record.read_text().splitlines()
    at = {event["event"]: event["time"] for event in map(json.loads, lines)}
    return [at[event] - at["armed"] for event in ("booted", "started", "installed")] + [answered[0] - at["armed"]]


def parts() -> dict[str, Path]:
    """Return the files that a real server fetches."""
    return {
        "kernel": ROOT / "ram" / "kernel",
        "ramdisk": ROOT / "ram" / "ram",
        "image": next(ROOT.glob("images/*/disk.zst")),
    }


def fetch(stack: LabStack, clients: int) -> float:
    """Let so many clients fetch everything at once; return the seconds until the last has it."""
    address = f"http://{stack.lab.spec.mirror_address}:{PORT}"
    urls = [f"{address}/{path.relative_to(ROOT)}" for path in parts().values()]
    command = ["curl", "--fail", "--silent", *(part for url in urls for part in ("--output", "/dev/null", url))]
    began = time.monotonic()
    with ThreadPoolExecutor(clients) as threads:
        list(threads.map(lambda _: subprocess.run(command, check=True), range(clients)))
    return time.monotonic() - began


@contextmanager
def serving(stack: LabStack) -> Iterator[None]:
    """Run the boot service as `pulumi up` does."""
    folder = folder_of(stack)
    command = [sys.executable, "-I", str(folder / "boot.pyz"), "serve", str(folder)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as service:
        assert service.stdout is not None
        assert "serves" in service.stdout.readline()
        yield
        service.terminate()


def main() -> int:
    engine = pulumi()
    modes, clients = [], []
    for firmware in Firmware:
        with installing(firmware, engine) as stack:
            turns = []
            for turn in range(1, TURNS + 1):
                turns.append(install(stack, turn))
                say(f"{firmware}, turn {turn} of {TURNS}: SSH answers after {turns[-1][-1]:.0f} s")
            medians = [sorted(step)[TURNS // 2] for step in zip(*turns, strict=True)]
            modes.append(f"| {firmware.upper()} | " + " | ".join(f"{seconds:.0f}" for seconds in medians) + " |")
            sizes = {name: round(path.stat().st_size / 1e6) for name, path in parts().items()}
            if firmware is Firmware.UEFI:
                with serving(stack):
                    for count in (1, MANY):
                        seconds = fetch(stack, count)
                        clients.append(f"| {count} | {seconds:.1f} s | {sum(sizes.values()) / seconds:.0f} MB/s |")
            stack.destroy().expect()
    text = TEXT.format(
        cores=os.cpu_count(),
        memory=memory_gib(),
        turns=TURNS,
        modes="\n".join(modes),
        size=sum(sizes.values()),
        parts=", ".join(f"{name} {size}" for name, size in sizes.items()),
        clients="\n".join(clients),
    )
    put_section(CHECKOUT / "docs" / "benchmarks.md", "make bench-netboot", text)
    sys.stdout.write(text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
