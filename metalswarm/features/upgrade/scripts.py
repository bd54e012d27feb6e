"""Shell scripts of an upgrade, for apt and for dnf. Those that observe print lines of `key=value`."""

from __future__ import annotations

from dataclasses import dataclass

from metalswarm.host.facts import NOTE_KERNEL
from metalswarm.host.packages import PROXY

__all__ = ["APT", "DNF", "ENGINES", "RESTARTS", "Scripts"]

ENGINES = ("docker.io", "docker-ce", "moby-engine")


@dataclass(frozen=True)
class Scripts:
    """Steps of an upgrade with one package manager.

    :ivar download: also reports the space that the upgrade needs, unless the package manager checks it.
    :ivar installed: lists the packages with their versions and states.
    :ivar kept_back: prints `cause=package details` for each package that has a newer version.
    """

    download: str
    upgrade: str
    installed: str
    kept_back: str


# Pins keep the engine's version with `engine: keep` too. Unlike a hold, they cannot outlast a killed script.
# The downloads have their own directory, which `apt-get clean` does not empty while the host waits for its turn.
_APT = rf"""
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C
archives=/var/cache/metalswarm/upgrade
pins=$(mktemp)
trap 'rm -f "$pins"' EXIT
dpkg-query --show {" ".join(ENGINES)} 2>/dev/null | while read -r name version; do
  [ -z "$version" ] || printf 'Package: %s\nPin: version %s\nPin-Priority: 1001\n\n' "$name" "$version"
done >"$pins"
[ ! -e /etc/apt/preferences ] || cat /etc/apt/preferences >>"$pins"
simulate() {{ apt-get --simulate -o Dir::Etc::Preferences="$pins" "$@"; }}
get() {{
  mkdir -p "$archives/partial"
  apt-get -y -q -o DPkg::Lock::Timeout=120 -o Dir::Etc::Preferences="$pins" -o Dir::Cache::Archives="$archives" \
    -o APT::Get::AutomaticRemove=false -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}}
upgrade='upgrade --with-new-pkgs --fix-broken --no-remove'
helper='install --no-install-recommends --no-remove needrestart'
can_add_helper() {{ [ ! -x /usr/sbin/needrestart ] && simulate $helper >/dev/null 2>&1; }}
# apt offers no kernel that is held or was installed by hand.
old_kernels() {{
  newest=$(ls /boot/vmlinuz-* 2>/dev/null | sort -V | tail -n 1)
  simulate autoremove | sed -En 's/^(Remv|Purg) (linux-[a-z-]+-[0-9]+\.[^ ]+).*/\2/p' | while read -r name; do
    case ${{name%-unsigned}} in *-"$(uname -r)" | *-"${{newest#*-}}") ;; *) echo "$name" ;; esac
  done
}}
"""

_APT_DOWNLOAD = r"""
get -o APT::Update::Error-Mode=any update >/dev/null
# apt refuses to take its lock after dpkg was interrupted. The repair restarts services, so it waits for the drain.
[ -z "$(ls /var/lib/dpkg/updates)" ] || upgrade="$upgrade -o Debug::NoLocking=1"
get --download-only $upgrade
if can_add_helper; then get --download-only -o Debug::NoLocking=1 $helper; fi
simulate $upgrade | sed -En 's/^(Inst|Conf) ([^ ]+).*/changes=\2/p'
old_kernels | sed 's/^/old=/'
for path in /usr /boot; do
  [ ! -d $path ] || echo "free=$path $(df --block-size=1 --output=avail,target $path | tail -n 1)"
done
[ ! -d /boot ] || find /boot -maxdepth 1 -type f -printf 'file=%s %f\n'
"""

_APT_UPGRADE = """
remove_old_kernels() { old=$(old_kernels); [ -z "$old" ] || get purge $old; }
# This fails while a dependency or space in /boot is missing. The next steps supply both, and configure again.
dpkg --configure -a --force-confdef --force-confold || true
remove_old_kernels
get $upgrade
if can_add_helper; then get $helper; fi
remove_old_kernels # the new kernel has made another one old
rm -r "$archives"
"""

_APT_KEPT_BACK = r"""
newer=$(apt -o Apt::Cmd::Disable-Script-Warning=1 list --upgradable)
for name in $(echo "$newer" | sed -n 's,/.*,,p'); do
  if [ -n "$(apt-mark showhold "$name")" ]; then echo "held=$name"
  elif ! plan=$(simulate install "$name" 2>&1); then echo "blocked=$name"
  elif removed=$(echo "$plan" | grep -E '^(Remv|Purg) '); then echo "removes=$name" $(echo "$removed" | cut -d ' ' -f 2)
  else case $plan in *'held packages will be changed'*) echo "blocked=$name" ;; *) echo "deferred=$name" ;; esac
  fi
done
"""

APT = Scripts(
    download=_APT + _APT_DOWNLOAD,
    # With the proxy, because a refresh of the package lists since the download may have added a package.
    upgrade=PROXY + NOTE_KERNEL + _APT + _APT_UPGRADE,
    installed=r"dpkg-query --show --showformat '${Package} ${Version} ${db:Status-Status}\n'",
    kept_back=_APT + _APT_KEPT_BACK,
)

# dnf removes old kernels itself (installonly_limit), and never the running one.
_DNF = f"""
tool=$(command -v dnf || command -v yum)
upgrade() {{ "$tool" -y {" ".join(f"--exclude={name}" for name in ENGINES)} "$@" upgrade; }}
"""

# rpm's test of the transaction checks the space on each file system.
_DNF_DOWNLOAD = """
"$tool" -q clean expire-cache
upgrade -q --setopt=keepcache=True --setopt=tsflags=test
"""

_DNF_KEPT_BACK = r"""
newer=$("$tool" -q --cacheonly --disableplugin=versionlock --setopt=disable_excludes=all check-update) || [ $? = 100 ]
echo "$newer" | sed -En '/^Obsoleting/q; s/^([^ ]+)\.[a-z0-9_]+( .*|$)/excluded=\1/p'
"""

DNF = Scripts(
    download=_DNF + _DNF_DOWNLOAD,
    upgrade=NOTE_KERNEL + _DNF + "upgrade --cacheonly",
    installed="rpm --query --all",
    kept_back=_DNF + _DNF_KEPT_BACK,
)

# Prints needrestart's batch format, and restarts nothing.
RESTARTS = """
if [ -x /usr/sbin/needrestart ]; then exec /usr/sbin/needrestart -b -r l -k -l; fi
command -v dnf >/dev/null || { echo 'needrestart cannot be installed from the package sources' >&2; exit 1; }
services=$(dnf -q --cacheonly needs-restarting --services) || [ -n "$services" ]
for service in $services; do echo "NEEDRESTART-SVC: $service"; done
"""
