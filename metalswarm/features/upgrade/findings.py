"""Conclusions from the output of an upgrade's scripts: missing space, packages kept back, and pending restarts."""

import re
from collections import Counter

from metalswarm.advice import on_host
from metalswarm.errors import HostError, HostFault
from metalswarm.features.upgrade.scripts import ENGINES

_UNITS = {"B": 1, "kB": 10**3, "MB": 10**6, "GB": 10**9}
_GROWTH = re.compile(r"^After this operation, ([\d.]+) ([kMG]?B) of additional", re.MULTILINE)
_KERNEL = re.compile(r"linux-image-(?:unsigned-)?(\d.*?)(?:-unsigned)?")
_CAUSES = {
    "engine": "Docker Engine changes only with `docker.version`",
    "held": "held with apt-mark",
    "blocked": "a dependency is held or unavailable",
    "removes": "the new version would remove {}",
    "deferred": "a phased update, or in conflict with another update",
    "excluded": "locked, excluded, or a dependency is unavailable",
}


def _values(text: str, key: str) -> list[str]:
    return re.findall(rf"^{key}=(.*)", text, re.MULTILINE)


def _kernels(packages: list[str]) -> set[str]:
    return {found[1] for name in packages if (found := _KERNEL.fullmatch(name))}


def _boot_growth(text: str) -> int:
    """Estimate the bytes that the upgrade adds to /boot, from the kernels that are there."""
    files = {name: int(size) for size, name in (line.split(" ", 1) for line in _values(text, "file"))}

    def size_of(release: str) -> int:
        return sum(size for name, size in files.items() if name.endswith(f"-{release}"))

    kernel = max((size_of(name.removeprefix("vmlinuz-")) for name in files if name.startswith("vmlinuz-")), default=0)
    # Many packages rebuild the initrd. The new file is written beside the old one.
    initrd = max((size for name, size in files.items() if name.startswith("initrd")), default=0)
    freed = sum(map(size_of, _kernels(_values(text, "old"))))
    return max(kernel * len(_kernels(_values(text, "changes"))), initrd) - freed


def check_space(host: str, text: str) -> None:
    """Refuse an upgrade that does not fit.

    :param text: output of the download.
    :raises HostError: NOT_READY, naming the file system.
    """
    if not _values(text, "changes"):
        return
    growth = {
        "/usr": sum(int(float(number) * _UNITS[unit]) for number, unit in _GROWTH.findall(text)),
        "/boot": _boot_growth(text),
    }
    needed, free = Counter[str](), dict[str, int]()
    for line in _values(text, "free"):
        path, available, mount = line.split(maxsplit=2)
        needed[mount] += growth[path]
        free[mount] = int(available)
    for mount, size in needed.items():
        if size > free[mount]:
            raise HostError(
                f"{mount} has too little space for the upgrade",
                fault=HostFault.NOT_READY,
                host=host,
                seen=f"{free[mount] / 1e6:.0f} MB free, about {size / 1e6:.0f} MB needed",
                next_step=f"remove files or kernels that you no longer need from {mount}. The largest: "
                + on_host(host, f"du -axh {mount} | sort -h | tail -n 20"),
            )


def kept_back(text: str) -> list[str]:
    """Return one warning for each cause that kept packages back."""
    names: dict[str, list[str]] = {}
    for line in dict.fromkeys(text.splitlines()):
        cause, _, rest = line.partition("=")
        name, *others = rest.split()
        why = _CAUSES["engine" if name in ENGINES else cause].format(", ".join(others))
        names.setdefault(why, []).append(name)
    return [f"not upgraded: {', '.join(each)} ({why})" for why, each in names.items()]


def outdated(text: str) -> str:
    """Name the kernel and the services that needrestart reports. Login sessions and containers do not count."""
    # 2: a new build of the running kernel; 3: a new version.
    kernel = ["the kernel"] if re.search(r"^NEEDRESTART-KSTA: [23]$", text, re.MULTILINE) else []
    names = kernel + re.findall(r"^NEEDRESTART-SVC: (.+)", text, re.MULTILINE)
    return f"old code still runs in {', '.join(names)}" if names else ""
