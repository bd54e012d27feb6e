"""Copying of directories from host to host, with rsync over SSH.

The target pulls through one connection, which is open before the services stop. Its temporary key can only start an
rsync daemon that serves these directories read-only.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.host.package_managers import packages_of
from metalswarm.ssh.session import Ssh
from metalswarm.ssh.temporary_key import REMOVE_KEY, TemporaryKey

_MARK = "metalswarm-move"
# The directory of the key, which is removed with it.
_FOLDER = f"/run/{_MARK}"
_LONGEST_LIST = 1024**3
# Exit statuses of rsync for files that changed or vanished while it read them.
_CHANGING = (23, 24)

_SERVE = f"exec rsync --server --daemon --config={_FOLDER}/rsyncd.conf ."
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
{REMOVE_KEY}
"""

# Arguments: the remote shell, those of rsync. By its scope, the next update finds the rsync of a killed one.
# Without --inplace, a large file that changes would need its space twice. The remote shell needs --blocking-io.
_PULL = f"""
# copy a volume with rsync
shell=$1; shift
exec systemd-run --quiet --scope --collect --unit={_MARK}-$$ rsync --rsh="$shell" --blocking-io \\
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
    """Stop rsync, close the connection and remove the key, on a source or a target."""
    ssh.script(_END, _MARK, ssh.access.user, timeout=120)


class Transfer:
    """Copies volumes. Call :func:`end_transfer` for both hosts before and afterwards.

    :param paths: by volume.
    """

    def __init__(self, ctx: Context, source: Ssh, target: Ssh, paths: Mapping[str, Paths]) -> None:
        self._ctx, self._source, self._target, self._paths = ctx, source, target, paths
        self._deadline = ctx.run.deadline(ctx.fleet.deadlines.move)
        self._compared: set[str] = set()
        self._key = TemporaryKey(source, target, _MARK)

    def open(self) -> None:
        """Install rsync where it is missing, and connect the target to the source."""
        for ssh in (self._source, self._target):
            if ssh.script("command -v rsync", check=False).rc:
                deadline = self._ctx.run.deadline(self._ctx.fleet.deadlines.packages)
                packages_of(ssh).ensure("rsync", "*", deadline, pin=False)
        self._key.authorize(_SERVE, seconds=self._deadline.seconds, keep_open=True)
        modules = "".join(f"[volume-{name}]\npath = {paths.source}\n" for name, paths in self._paths.items())
        self._source.write(f"{_FOLDER}/rsyncd.conf", _DAEMON + modules, mode=0o600)
        self._connect()

    def copy_live(self) -> None:
        """Copy and compare everything while the services run, so that little is left for their downtime."""
        for name, paths in self._paths.items():
            self._rsync(name, "--delete-before", tolerated=_CHANGING)
            self._source.script(_NOTE, paths.source, name, timeout=self._left)
            if self._rsync(name, "--delete", "--checksum", tolerated=_CHANGING)[0] != _CHANGING[0]:
                self._compared.add(name)
            self._flush(paths)
        self._connect()  # the flush can take minutes, and the services stop next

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

    def _connect(self) -> None:
        """Prove that the source's rsync answers. This opens the connection, unless it is open."""
        done = self._key.pull(_PULL, "source::", timeout=self._left)
        self._target.checked(done, f"connect to rsync on {self._source.access.host}")

    def _flush(self, paths: Paths) -> None:
        self._target.run(["sync", "-f", paths.target], timeout=self._left)

    def _rsync(self, name: str, *options: str, files: bytes = b"", tolerated: tuple[int, ...] = ()) -> tuple[int, str]:
        """Return the exit status and the output."""
        access = self._source.access
        ends = (f"source::volume-{name}/", f"{self._paths[name].target}/")
        done = self._key.pull(_PULL, *options, *ends, stdin=files, timeout=self._left)
        if done.rc and done.rc not in tolerated:
            raise self._failure(
                f"rsync could not copy volume {name} from {access.host} (exit status {done.rc})",
                done.stderr,
                f"check that {self._target.access.host} has free space and reaches port {self._key.port} of "
                f"{self._key.address}",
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
