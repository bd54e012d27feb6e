"""A throw-away Debian for real apt and dpkg: an overlay of this system without packages, network or other processes."""

import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab.mirror import index_repository
from metalswarm.errors import HostError, HostFault
from metalswarm.settings.access import Access
from metalswarm.ssh.process import Completed
from metalswarm.ssh.session import Ssh

_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C"}
_BOOT = """
mkdir memory; mount -t tmpfs none memory; cd memory; mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root; cd root
for path in boot dev etc/apt etc/dpkg run srv tmp var/cache var/lib var/log; do
  mkdir -p $path; mount -t tmpfs -o size=50M none $path
done
mknod -m 666 dev/null c 1 3; mknod -m 666 dev/zero c 1 5
mount -t proc none proc; mount --bind ../../source srv
mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d var/lib/dpkg/updates var/lib/apt var/log/apt
touch var/lib/dpkg/status
rm -f etc/environment etc/machine-id usr/sbin/needrestart usr/bin/cloud-init usr/bin/dnf usr/bin/systemctl
echo 1234 >etc/machine-id; ln -s true usr/bin/systemctl
echo 'deb [trusted=yes] copy:/srv ./' >etc/apt/sources.list
echo 'APT::Sandbox::User "root"; Acquire::Retries "0"; Dpkg::Use-Pty "0";' >etc/apt/apt.conf
ip link set lo up
exec chroot . sh -c 'echo ready; cat; :'
"""


def build_package(folder: Path, name: str, version: str, control: str = "", files: Mapping[str, bytes] = {}) -> None:
    """Write a package into `folder`.

    :param control: one more field.
    :param files: contents by relative path.
    """
    fields = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: nobody\nDescription: test\n{control}"
    with tempfile.TemporaryDirectory() as scratch:
        tree = Path(scratch, "tree")
        for path, content in {"DEBIAN/control": f"{fields.strip()}\n".encode(), **files}.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_bytes(content)
            (tree / path).chmod(0o755)
        target = folder / f"{name}_{version}.deb"
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, target], check=True, capture_output=True)


class DebianRoot(Ssh):
    """A session whose commands run in the overlay.

    :ivar source: directory of its only package source.
    """

    def __init__(self, source: Path, pid: str) -> None:
        self.access = Access("n1", "127.0.0.1", 22, "root", "default", False)
        self.source = source
        self._sudo = False
        self._enter = ["nsenter", f"--target={pid}", "--mount", "--pid", "--net", "--root", "--wd"]

    def sh(self, script: str) -> str:
        return self.script(script).stdout.strip()

    def offer(self, name: str, version: str, control: str = "", files: Mapping[str, bytes] = {}) -> None:
        build_package(self.source, name, version, control, files)
        index_repository(self.source)

    def has(self, name: str, version: str, control: str = "", files: Mapping[str, bytes] = {}) -> None:
        build_package(self.source, name, version, control, files)
        self.sh(f"dpkg -i /srv/{name}_{version}.deb; rm /srv/{name}_{version}.deb")

    def versions(self) -> dict[str, str]:
        listed = self.sh(r"dpkg-query -W -f '${Package} ${db:Status-Status} ${Version}\n'").splitlines()
        return {words[0]: words[2] for words in map(str.split, listed) if words[1] == "installed"}

    def _execute(
        self, argv: Sequence[str], shown: str, *, stdin: bytes, timeout: float, check: bool, longest: int = 0
    ) -> Completed:
        command = [*self._enter, "timeout", f"{timeout}", *argv]
        done = subprocess.run(command, env=_ENVIRONMENT, input=stdin, capture_output=True, check=False)
        if done.returncode == 124:
            raise HostError("timeout", fault=HostFault.TIMEOUT, tried=[shlex.join(argv)])
        result = Completed(done.returncode, done.stdout.decode(), done.stderr.decode(), done.stdout)
        assert not (check and result.rc), f"{shown}\n{result.stdout}{result.stderr}"
        return result


@contextmanager
def debian_root(folder: Path) -> Iterator[DebianRoot]:
    (folder / "source").mkdir()
    command = ["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", _BOOT]
    with subprocess.Popen(command, cwd=folder, env=_ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as init:
        assert init.stdout is not None
        assert init.stdout.readline() == b"ready\n"
        pid = subprocess.check_output(["pgrep", "--parent", str(init.pid)], text=True).strip()
        yield DebianRoot(folder / "source", pid)
