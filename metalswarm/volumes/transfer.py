"""Copying of directories from host to host, with rsync over SSH.

The target pulls. Its key is made for one move and stays in its memory. On the source, that key can only start an rsync
daemon that serves these directories read-only.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.host.package_managers import packages_of
from metalswarm.settings.access import bracketed
from metalswarm.ssh.session import Ssh

__all__ = ["Paths", "Transfer", "end_transfer"]

_FOLDER = "/run/metalswarm-move"
_MARK = "metalswarm-move"
_LONGEST_LIST = 1024**3
# Exit statuses of rsync for files that changed or vanished while it read them.
_CHANGING = (23, 24)

_KEY = f"""
# create the key for a move
umask 077
mkdir -p {_FOLDER}
cd {_FOLDER}
ssh-keygen -q -t ed25519 -N '' -C {_MARK} -f key </dev/null
echo "source $1" >known_hosts
cat key.pub
"""

# Arguments: user, command prefix, public key, seconds until it expires. Standard input: settings of the daemon.
_SERVE = f"""
# authorize the key for a move
umask 077
mkdir -p {_FOLDER}
cat >{_FOLDER}/rsyncd.conf
keys=$(getent passwd "$1" | cut -d : -f 6)/.ssh/authorized_keys
[ -d "${{keys%/*}}" ] || install -d -m 700 -o "$1" "${{keys%/*}}"
[ -e "$keys" ] || install -m 600 -o "$1" /dev/null "$keys"
[ -z "$(tail -c 1 "$keys")" ] || echo >>"$keys"
printf 'restrict,expiry-time="%s",command="%srsync --server --daemon --config={_FOLDER}/rsyncd.conf ." %s\\n' \\
  "$(date -d "+$4 seconds" +%Y%m%d%H%M%S)" "$2" "$3" >>"$keys"
"""

_DAEMON = """\
uid = 0
gid = 0
read only = yes
use chroot = yes
numeric ids = yes
munge symlinks = no
reverse lookup = no
"""

_END = f"""
# end a move
systemctl stop '{_MARK}-*.scope'
rm -rf {_FOLDER}
keys=$(getent passwd "$1" | cut -d : -f 6)/.ssh/authorized_keys
if grep -qs ' {_MARK}$' "$keys"; then sed -i --follow-symlinks '/ {_MARK}$/d' "$keys"; sync "$keys"; fi
"""

# Arguments: user, port, those of rsync. By its scope, the next update finds the rsync of a killed one.
# Without --inplace, a large file that changes would need its space twice.
_PULL = f"""
# copy a volume with rsync
shell="ssh -F /dev/null -l $1 -p $2 -i {_FOLDER}/key -o IdentitiesOnly=yes -o BatchMode=yes -o ConnectTimeout=20"
shell="$shell -o StrictHostKeyChecking=yes -o HostKeyAlias=source -o UserKnownHostsFile={_FOLDER}/known_hosts"
shift 2
exec systemd-run --quiet --scope --collect --unit={_MARK}-$$ rsync --rsh="$shell -o ServerAliveInterval=15" \\
  --archive --hard-links --acls --xattrs --sparse --inplace --numeric-ids --modify-window=-1 "$@"
"""

# A program can restore the modification time of a file, but not its change time.
_LIST = """cd -- "$1"; find . -ignore_readdir_race -type f -printf '%i:%C@ %P\\0'"""
# After the sync, the next write to a mapped page sets the change time again.
_NOTE = f"""
# list the files of a volume
{_LIST} | sort -z >"{_FOLDER}/$2.before"
sync -f .
"""
_CHANGED = f"""
# list the changed files of a volume
{_LIST} >"{_FOLDER}/$2.after"
cd {_FOLDER}
sort -z -o "$2.after" "$2.after"
comm -z -13 "$2.before" "$2.after" >"$2.changed"
sed -z 's|^[^ ]* |./|' "$2.changed"
"""


@dataclass(frozen=True)
class Paths:
    """The directories of one volume."""

    source: str
    target: str


def end_transfer(ssh: Ssh) -> None:
    """Stop rsync and remove the key, on a source or a target."""
    ssh.script(_END, ssh.access.user, timeout=120)


class Transfer:
    """Copies volumes. Call :func:`end_transfer` for both hosts before and afterwards.

    :param paths: by volume.
    """

    def __init__(self, ctx: Context, source: Ssh, target: Ssh, paths: Mapping[str, Paths]) -> None:
        self._ctx, self._source, self._target, self._paths = ctx, source, target, paths
        self._deadline = ctx.run.deadline(ctx.fleet.deadlines.move)
        self._compared: set[str] = set()

    def open(self) -> None:
        """Install rsync where it is missing, and let the target read the directories."""
        for ssh in (self._source, self._target):
            if ssh.script("command -v rsync", check=False).rc:
                deadline = self._ctx.run.deadline(self._ctx.fleet.deadlines.packages)
                packages_of(ssh).ensure("rsync", "*", deadline, pin=False)
        key = self._target.script(_KEY, self._source.host_key).stdout.strip()
        user, seconds = self._source.access.user, str(int(self._deadline.seconds))
        modules = "".join(f"[volume-{name}]\npath = {paths.source}\n" for name, paths in self._paths.items())
        self._source.script(_SERVE, user, "" if user == "root" else "sudo -n ", key, seconds, stdin=_DAEMON + modules)

    def copy_live(self) -> None:
        """Copy and compare everything while the services run, so that little is left for their downtime."""
        for name, paths in self._paths.items():
            self._rsync(name, "--delete-before", tolerated=_CHANGING)
            self._source.script(_NOTE, paths.source, name, timeout=self._left)
            if self._rsync(name, "--delete", "--checksum", tolerated=_CHANGING)[0] != _CHANGING[0]:
                self._compared.add(name)
            self._flush(paths)

    def copy_rest(self) -> None:
        """Copy the changes since :meth:`copy_live`, and verify the result. Nothing may write to the volumes.

        :raises HostError: the copy differs.
        """
        for name, paths in self._paths.items():
            changed = self._source.script(_CHANGED, paths.source, name, timeout=self._left, longest=_LONGEST_LIST).raw
            whole = ("--delete",) if name in self._compared else ("--delete", "--checksum")
            passes = [(whole, b""), *([(("--checksum", "--from0", "--files-from=-"), changed)] if changed else [])]
            for options, files in passes:
                self._rsync(name, *options, files=files)
            for options, files in passes:
                if differences := self._rsync(name, *options, "--dry-run", "--itemize-changes", files=files)[1]:
                    raise self._failure(
                        f"the copy of volume {name} differs from the original",
                        differences,
                        f"stop the program on {self._source.access.host} that writes to {paths.source}",
                    )
            self._flush(paths)

    @property
    def _left(self) -> float:
        return max(1.0, self._deadline.remaining)

    def _flush(self, paths: Paths) -> None:
        self._target.run(["sync", "-f", paths.target], timeout=self._left)

    def _rsync(self, name: str, *options: str, files: bytes = b"", tolerated: tuple[int, ...] = ()) -> tuple[int, str]:
        """Return the exit status and the output."""
        access = self._source.access
        ends = (f"{bracketed(access.address)}::volume-{name}/", f"{self._paths[name].target}/")
        done = self._target.script(
            _PULL, access.user, str(access.port), *options, *ends, stdin=files, timeout=self._left, check=False
        )
        if done.rc and done.rc not in tolerated:
            raise self._failure(
                f"rsync could not copy volume {name} from {access.host} (exit status {done.rc})",
                done.stderr,
                f"check that {self._target.access.host} has free space and reaches port {access.port} of "
                f"{access.address}, and that sshd there reads ~{access.user}/.ssh/authorized_keys",
            )
        return done.rc, done.stdout

    def _failure(self, what: str, output: str, cure: str) -> HostError:
        return HostError(
            what,
            fault=HostFault.COMMAND,
            host=self._target.access.host,
            seen="; ".join(output.splitlines()[:5]),
            next_step=f"{cure}. The data is still on {self._source.access.host}",
        )
