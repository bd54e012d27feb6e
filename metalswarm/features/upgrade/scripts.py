"""Shell scripts of an upgrade, for apt and for dnf. Those that observe print lines of `key=value`."""

from dataclasses import dataclass

from metalswarm.host.facts import NOTE_KERNEL
from metalswarm.host.packages import PROXY
from metalswarm.script_files import fill_script, read_script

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


def _apt_step(name: str) -> str:
    return fill_script(read_script(__package__, name), engines=" ".join(ENGINES))


APT = Scripts(
    download=_apt_step("apt_download.sh"),
    # With the proxy, because a refresh of the package lists since the download may have added a package.
    upgrade=PROXY + NOTE_KERNEL + _apt_step("apt_upgrade.sh"),
    installed=r"dpkg-query --show --showformat '${Package} ${Version} ${db:Status-Status}\n'",
    kept_back=_apt_step("apt_kept_back.sh"),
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
