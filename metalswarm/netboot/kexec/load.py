"""Checks on a running system, and the start of the RAM system from it."""

import json
import shlex
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import httpx

from metalswarm.advice import on_host
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault, PlanRefused
from metalswarm.host.tar import pack_files
from metalswarm.netboot.boot_host import reach_service
from metalswarm.netboot.kexec.network import ram_link
from metalswarm.netboot.kexec.plan import from_rescue
from metalswarm.netboot.kexec.ram_system import TUNNEL_URL
from metalswarm.netboot.kexec.survey import Survey
from metalswarm.netboot.server.rehearsal import Rehearsal
from metalswarm.netboot.server.task_archive import KERNEL_ARGUMENTS
from metalswarm.netboot.task import InstallTask
from metalswarm.script_files import read_script
from metalswarm.settings.codec import encode
from metalswarm.settings.sections.installation import BootSpec
from metalswarm.ssh.session import Ssh

_LOAD = read_script(__package__, "load.sh")
_CHECKS_REFUSE, _KERNEL_REFUSES = 3, 4
_FILES = ("tools.tar.gz", "kernel", "ram")
# The files, the kernel's buffer for them, and the loaded pages.
_COPIES = 3
# Uploads share the workstation's line, and each has the files in its memory.
_UPLOADS = 4

_AROUND_CHECKS = """\
fail() {{ echo "$1"; exit 1; }}
report() {{ # the only warning is that of a legacy BIOS, whose setup nobody may be able to open
    fail "$other has a boot loader too, which the BIOS could start. Next: erase that disk with \\`wipe\\`"
}}
{checks}
[ ! "$image_url" ] || timeout 20 wget -q -O /dev/null "$image_url/ping" ||
    fail "it does not reach $image_url. Next: open that port on the boot host, or remove \\`boot.interface\\`"
"""


class _Uploads:
    """The files of the RAM systems, which a run fetches once from each boot service."""

    def __init__(self) -> None:
        self.turn = threading.Semaphore(_UPLOADS)
        self._lock = threading.Lock()
        self._files: dict[BootSpec, dict[str, bytes]] = {}

    def files(self, ctx: Context, boot: BootSpec) -> Mapping[str, bytes]:
        with self._lock:
            if boot not in self._files:
                with _client(ctx, boot) as client:
                    self._files[boot] = {name: client.get(f"/ram/{name}").raise_for_status().content for name in _FILES}
            return self._files[boot]


@contextmanager
def _client(ctx: Context, boot: BootSpec) -> Iterator[httpx.Client]:
    with reach_service(ctx, boot) as place:
        url, socket = (TUNNEL_URL, str(place)) if isinstance(place, Path) else (f"http://{place[0]}:{place[1]}", None)
        transport = httpx.HTTPTransport(uds=socket)
        try:
            with httpx.Client(base_url=url, transport=transport, timeout=float(ctx.fleet.deadlines.boot)) as client:
                yield client
        except httpx.HTTPError as error:
            raise HostError(
                f"a request to the boot service on {boot.place} failed",
                fault=HostFault.NOT_READY,
                seen=str(error).partition("\n")[0],
                next_step="run the same command again, which starts the service if it has ended",
            ) from None


def rehearse(ctx: Context, boot: BootSpec, task: InstallTask, survey: Survey) -> str:
    """Let the boot service compare the task with the machine. Return the script with the checks that remain.

    :raises PlanRefused: the installation would be refused.
    """
    link = ram_link(survey)
    asked = Rehearsal(replace(task, user_data="", secret=""), survey.hardware, link.macs + link.members, survey.memory)
    with _client(ctx, boot) as client:
        checks = client.post("/rehearse", content=json.dumps(encode(asked))).raise_for_status().text
    if checks.startswith(("fail ", "ask_again ")):
        raise _refusal(task.host, shlex.split(checks)[1])
    return _AROUND_CHECKS.format(checks=checks)


def _refusal(host: str, text: str) -> PlanRefused:
    why, _, step = text.strip().partition("Next: ")
    step = step or "correct the stack file or the inventory accordingly"
    return PlanRefused("cannot be installed, and keeps its system", host=host, seen=why.strip(". \n"), next_step=step)


def load_ram_system(
    ctx: Context, boot: BootSpec, ssh: Ssh, survey: Survey, checks: str, *, start_with: bytes | None
) -> None:
    """Run the checks on the host, and let its kernel load the RAM system.

    :param start_with: archive with which it starts in a few seconds. With None, it is unloaded again.
    :raises PlanRefused: a check or the kernel refuses. Nothing is left on the host.
    """
    host, uploads = ssh.access.host, ctx.shared(_Uploads)
    files = uploads.files(ctx, boot)
    _refuse_full_memory(host, survey.available, _COPIES * sum(map(len, files.values())))
    arguments = ("start" if start_with else "try", f"metalswarm.url={TUNNEL_URL} {KERNEL_ARGUMENTS}")
    ctx.run.progress(f"{host}: uploading the RAM system{'' if start_with else ', to check that its kernel accepts it'}")
    with uploads.turn:
        sent = pack_files({**files, "ram": files["ram"] + (start_with or b""), "checks": checks.encode()})
        script = f'# load the RAM system\nexec unshare --mount sh -euc {shlex.quote(_LOAD)} sh "$@"'
        done = ssh.script(script, *arguments, stdin=sent, timeout=ctx.fleet.deadlines.boot, check=False)
    if done.rc == _CHECKS_REFUSE:
        raise _refusal(host, done.stdout or done.stderr)
    if done.rc == _KERNEL_REFUSES:
        raise _kernel_refusal(host, done.stdout)
    ssh.checked(done, "load the RAM system")


def _refuse_full_memory(host: str, available: int, needed: int) -> None:
    if available < needed:
        why = f"kexec needs {needed >> 20} MiB of free memory, and it has {available >> 20} MiB"
        raise _refusal(host, f"{why}. Next: stop a program that {on_host(host, 'ps -eo rss,comm --sort rss')} shows")


def _kernel_refusal(host: str, said: str) -> PlanRefused:
    step = from_rescue(host)
    if "[integrity]" in said or "[confidentiality]" in said:
        step = (
            f"set `boot.host` to a host with the distribution of {host}, because Secure Boot accepts only kernels that "
            f"the running one trusts. Otherwise turn Secure Boot off, or {step}"
        )
    what = "its kernel does not load the RAM system, so it keeps its system"
    return PlanRefused(what, host=host, seen="; ".join(said.strip().splitlines()), next_step=step)
