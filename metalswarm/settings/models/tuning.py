"""Tuning profiles: kernel settings, which a hook applies, and keys for daemon.json."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, Any

from pydantic import Field

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.spec import HookSpec, Moment
from metalswarm.settings.values.fields import Line
from metalswarm.settings.values.rules import matching

HOOK = "tuning"
"""Name of the hook that applies a profile. Each host has one profile at most."""


_SYSCTL_NAME = matching(r"[a-z0-9_-]+(\.[A-Za-z0-9_-]+)+", "is not a kernel setting", "a name like net.core.somaxconn")


class HugePages(StrEnum):
    """Use of transparent huge pages."""

    ALWAYS = "always"
    MADVISE = "madvise"
    NEVER = "never"


class TuningModel(Model):
    """A tuning profile: kernel and Docker settings for the pools that name it.

    :ivar sysctl: kernel parameters, by name.
    :ivar huge_pages: transparent huge pages.
    :ivar governor: CPU frequency governor; hosts without one skip it.
    :ivar daemon: daemon.json keys that override `docker.daemon`. A change restarts Docker on the pool's hosts.
    """

    sysctl: dict[Annotated[str, _SYSCTL_NAME], Line] = Field(default_factory=dict)
    huge_pages: HugePages | None = None
    governor: Annotated[str, Field(pattern=r"^[a-z_]+$")] | None = None
    daemon: dict[str, Any] = Field(default_factory=dict)


PROFILES: Mapping[str, TuningModel] = {
    "throughput": TuningModel(
        sysctl={
            # Windows for 10 Gb/s and more over some milliseconds.
            "net.core.rmem_max": "67108864",
            "net.core.wmem_max": "67108864",
            "net.ipv4.tcp_rmem": "4096 131072 67108864",
            "net.ipv4.tcp_wmem": "4096 65536 67108864",
            "net.ipv4.tcp_slow_start_after_idle": "0",
            # Many containers on one kernel.
            "fs.inotify.max_user_instances": "8192",
            "vm.max_map_count": "262144",
            "vm.swappiness": "10",
        },
        huge_pages=HugePages.MADVISE,
        governor="performance",
        # A full log does not stop the container that writes it.
        daemon={"log-driver": "local", "log-opts": {"mode": "non-blocking", "max-buffer-size": "4m"}},
    )
}
"""Profiles that every stack has."""

_SYSCTL = "/etc/sysctl.d/90-metalswarm.conf"
_TMPFILES = "/etc/tmpfiles.d/90-metalswarm.conf"
_MODULES = "/etc/modules-load.d/90-metalswarm.conf"
# Modules that have the settings. Docker loads them, but it starts later.
_OF_MODULES = {"net.netfilter.": "nf_conntrack", "net.bridge.": "br_netfilter"}
_HUGE_PAGES = "/sys/kernel/mm/transparent_hugepage/enabled"
_GOVERNOR = "/sys/devices/system/cpu/cpu*/cpufreq/scaling_governor"

# The kernel shows the current one of several choices in brackets.
_UNDO = f"""
before=/var/lib/metalswarm/tuning
if [ -e "$before" ]; then
  while read -r file value; do echo "$value" >"$file"; done <"$before"
fi
rm -f "$before" {_SYSCTL} {_TMPFILES} {_MODULES}
""".strip()

_APPLY = r"""
while read -r pattern value; do
  for file in $pattern; do
    case $file in *\**) echo "this host has no $file"; continue; esac
    old=$(sed 's/.*\[\(.*\)\].*/\1/' "$file")
    echo "$file $old" >>"$before"
    echo "$value" >"$file"
  done
done <<'END'
""".strip()


def tuning_hook(profile: TuningModel) -> HookSpec | None:
    """Return the hook that applies the kernel settings of a profile and keeps them over reboots.

    Its last command restores the values from before.
    """
    switches = [(_HUGE_PAGES, profile.huge_pages), (_GOVERNOR, profile.governor)]
    switches = [(path, value) for path, value in switches if value]
    if not (profile.sysctl or switches):
        return None
    values = [(f"/proc/sys/{name.replace('.', '/')}", value) for name, value in sorted(profile.sysctl.items())]
    modules = [module for prefix, module in _OF_MODULES.items() if any(n.startswith(prefix) for n in profile.sysctl)]
    run = [
        _UNDO,
        *_file(_MODULES, modules),
        # They may be part of the kernel.
        *([f"modprobe -a {' '.join(modules)} || true"] if modules else []),
        *_file(_SYSCTL, [f"{name} = {value}" for name, value in sorted(profile.sysctl.items())]),
        *_file(_TMPFILES, [f"w {path} - - - - {value}" for path, value in switches]),
        _APPLY,
        *(f"{path} {value}" for path, value in (*values, *switches)),
        "END",
    ]
    return HookSpec(Moment.READY, "\n".join(run), delete=_UNDO)


def _file(path: str, lines: list[str]) -> list[str]:
    return [f"cat >{path} <<'END'", *lines, "END"] if lines else []
