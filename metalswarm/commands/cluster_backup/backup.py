"""Backups of a cluster, on request or before a change that risks its control plane."""

import gzip
import hashlib
import io
import json
import os
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from metalswarm.advice import continue_or_read_log, quorum_lost
from metalswarm.cluster.fleet_plan import FleetPlan, with_cluster
from metalswarm.cluster.quorum import risks
from metalswarm.consul.api import ConsulSilent
from metalswarm.consul.connect import find_leader, leader_api, reachable_hosts
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.docker.api import DockerApi
from metalswarm.docker.data import swarm_folder
from metalswarm.errors import SILENT, Cancelled, ClusterError, HostError, MetalError
from metalswarm.host.connection import connect
from metalswarm.pki.secrets import derive
from metalswarm.script_files import read_script
from metalswarm.settings.secrets.seeds import Seeds, all_seeds
from metalswarm.settings.spec import Fleet
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import ReachableManagers
from metalswarm.swarm.membership.nodes import rewrite
from metalswarm.swarm.state import View
from metalswarm.wait import Deadline, wait_until

_MEMBERS = ("meta.json", "state.bin")
# The whole store is copied through SSH.
_SECONDS = 300.0
# Raft keeps up to 10,000 changes and a snapshot, in files of 64 MB that cannot be compressed.
LARGEST = 2**31


def take_snapshot(ctx: Context, cluster: str, *, deadline: Deadline) -> tuple[str, bytes]:
    """Return the asked host and the archive with KV store, catalogue, ACL tokens and sessions.

    :raises ClusterError: no server knows a leader, or the archive is damaged. Source: Consul API, /v1/snapshot.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)

    def probe() -> tuple[str, bytes]:
        with leader_api(ctx, spec, deadline=deadline) as api:
            content = api.download("snapshot", seconds=_SECONDS)
            check_snapshot(content, host=api.host)
            return api.host, content

    # A leader that is leaving the cluster resets open connections.
    return wait_until(
        f"Consul has made a snapshot of {cluster}",
        probe,
        deadline=deadline,
        next_step=quorum_lost(cluster),
        passing=(ConsulSilent,),
    )


def put_snapshot(ctx: Context, cluster: str, content: bytes, *, deadline: Deadline) -> str:
    """Replace the content of the cluster's Consul by the snapshot, and return the asked host.

    :raises ClusterError: no server knows a leader, or it refuses the snapshot.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)
    check_snapshot(content, host=spec.host)
    with leader_api(ctx, spec, deadline=deadline) as api:
        api.upload("snapshot", content, seconds=_SECONDS)
        return api.host


def check_snapshot(content: bytes, *, host: str) -> None:
    """Check the archive against its own SHA256SUMS.

    :raises ClusterError: the archive is damaged. Source: consul, snapshot/archive.go.
    """
    try:
        with tarfile.open(fileobj=io.BytesIO(gzip.decompress(content)), mode="r:") as archive:
            found = {each.name: archive.extractfile(each) for each in archive.getmembers() if each.isfile()}
            texts = {name: file.read() for name, file in found.items() if file is not None}
        lines = [line.split(maxsplit=1) for line in texts["SHA256SUMS"].decode().splitlines() if line]
        sums = {name: digest for digest, name in lines}
        wrong = [name for name in _MEMBERS if hashlib.sha256(texts[name]).hexdigest() != sums[name]]
    except (tarfile.TarError, OSError, EOFError, zlib.error, KeyError, ValueError) as error:
        wrong = [f"{type(error).__name__}: {error}"]
    if wrong:
        raise ClusterError(
            "the Consul snapshot is damaged",
            host=host,
            seen=", ".join(wrong),
            next_step=continue_or_read_log("consul.service", host),
        )


_COPY = read_script(__package__, "copy_raft.sh")
_PUT = read_script(__package__, "put_raft.sh")

# Prints the time of the last write to the raft log, or nothing if the host is no manager.
_AGE = """
[ -d "$1/raft/wal-v3-encrypted" ] || exit 0
find "$1/raft/wal-v3-encrypted" -name '*.wal' -printf '%T@\n' | sort -n | tail -n 1 | cut -d. -f1
"""


def copy_raft(ctx: Context, ssh: Ssh) -> bytes:
    """Return the manager's raft directory as a .tar.gz, which contains the swarm's keys and secrets.

    :raises HostError: its engine does not run, or the copy took longer than eight seconds.
    """
    return ssh.script(_COPY, swarm_folder(ssh, ctx.fleet.docker.data_root), timeout=_SECONDS, longest=LARGEST).raw


def put_raft(ctx: Context, ssh: Ssh, content: bytes) -> None:
    """Replace the raft directory by a copy, and keep the old one as `swarm.old`. Docker Engine must be stopped.

    :raises ClusterError: the engine runs.
    """
    if ssh.run(["systemctl", "is-active", "docker.service"], check=False).rc == 0:
        raise ClusterError("Docker Engine runs and would overwrite the restored files", host=ssh.access.host)
    ssh.script(_PUT, swarm_folder(ssh, ctx.fleet.docker.data_root), stdin=content, timeout=_SECONDS)


def raft_age(ctx: Context, ssh: Ssh) -> int | None:
    """Return the time of the host's last write to its raft log, in seconds since 1970; None if it is no manager."""
    text = ssh.script(_AGE, swarm_folder(ssh, ctx.fleet.docker.data_root)).stdout.strip()
    return int(text) if text else None


_MAGIC = b"metalswarm backup 1\n"
_NONCE = 12


class BackupKind(StrEnum):
    CONSUL = "consul"
    SWARM = "swarm"


@dataclass(frozen=True)
class Label:
    """The unencrypted header of a backup, protected against changes.

    :ivar host: host on which the backup was taken.
    :ivar taken: UTC, ISO 8601.
    :ivar swarm: id of the swarm; empty for a Consul snapshot.
    """

    owner: str
    cluster: str
    kind: BackupKind
    host: str
    taken: str
    swarm: str = ""


def seal(seed: bytes, label: Label, content: bytes) -> bytes:
    """Encrypt `content` and authenticate it together with its label.

    Source: NIST SP 800-38D (AES-256-GCM); one key for each cluster and kind, a random nonce for each file.
    """
    head = _MAGIC + json.dumps(asdict(label), sort_keys=True).encode() + b"\n"
    nonce = os.urandom(_NONCE)
    return head + nonce + AESGCM(_key(seed, label)).encrypt(nonce, content, head)


def read_label(sealed: bytes) -> Label:
    """Return the label of a backup.

    :raises MetalError: the file is no Metalswarm backup.
    """
    return _split(sealed)[0]


def unseal(seed: Seeds, sealed: bytes) -> tuple[Label, bytes]:
    """Return label and content of a backup.

    :raises MetalError: the file is no backup, has another seed, or was changed.
    """
    label, head, rest = _split(sealed)
    for one in reversed(all_seeds(seed)):
        with suppress(InvalidTag, ValueError):
            return label, AESGCM(_key(one, label)).decrypt(rest[:_NONCE], rest[_NONCE:], head)
    raise MetalError(
        "the backup cannot be decrypted: it was made with another seed, or the file is damaged",
        seen=f"{label.kind} of {label.cluster} ({label.owner}), {label.taken}",
        next_step="choose another file, or set the seed that the stack had at that time",
    )


def _split(sealed: bytes) -> tuple[Label, bytes, bytes]:
    lines = sealed.split(b"\n", 2)
    try:
        if len(lines) != 3 or lines[0] + b"\n" != _MAGIC:
            raise ValueError
        fields = json.loads(lines[1])
        label = Label(**{**fields, "kind": BackupKind(fields["kind"])})
    except ValueError, TypeError, KeyError:
        raise MetalError(
            "this is not a Metalswarm backup",
            seen=repr(sealed[:24]),
            next_step="choose a file that `metalswarm backup` has written",
        ) from None
    return label, lines[0] + b"\n" + lines[1] + b"\n", lines[2]


def _key(seed: bytes, label: Label) -> bytes:
    return derive(seed, "backup", label.cluster, label.kind.value)


_LOOK_SECONDS = 20.0
_SUFFIX = ".backup"
_LABEL_BYTES = 4096


class _LeaderUnreachable(ClusterError):
    """A swarm leader whose files cannot be read."""


def backup_folder(fleet: Fleet, cluster: str, root: Path) -> Path:
    """Return the folder of a cluster's backups; by default, one for each stack.

    :param root: the project's folder.
    """
    named = fleet.clusters[cluster].backup.folder
    return root / named if named else fleet.data(root).backups


def back_up(ctx: Context, cluster: str, folder: Path) -> tuple[Path, Path]:
    """Write the Consul snapshot and the leading manager's raft directory, encrypted, into `folder`.

    :raises ClusterError: Consul or the swarm has no leader. `metalswarm recover` may help.
    """
    host, content = take_snapshot(ctx, cluster, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul))
    snapshot = write_backup(ctx, folder, _label(ctx, cluster, BackupKind.CONSUL, host), content)
    with ReachableManagers(ctx, cluster).open(None) as found:
        if found is None:
            raise ClusterError(
                f"no reachable manager of {cluster} knows a leader",
                next_step=quorum_lost(cluster),
            )
        return snapshot, _back_up_swarm(ctx, cluster, folder, *found)


def back_up_at_risk(ctx: Context, old: FleetPlan, new: FleetPlan, *, root: Path) -> tuple[str, ...]:
    """Back up every cluster that loses voters or is deleted, unless its settings forbid it.

    A part without a leader cannot be backed up. It does not stop the change, which may repair the cluster.

    :param root: the project's folder.
    :returns: a line for each deleted cluster with its files, and for each part without a backup.
    """
    lines: list[str] = []
    for cluster, was in old.fleet.clusters.items():
        will = new.fleet.clusters.get(cluster)
        at_risk = risks(old.membership(cluster), new.membership(cluster)) if will else ("it is deleted",)
        spec = will or was
        if not spec.backup.automatic or not at_risk:
            continue
        ctx.run.progress(f"{spec.name}: backing up the cluster first, because {', '.join(at_risk)}")
        # Those who have the data may be no members in the new settings.
        found = replace(ctx, fleet=with_cluster(ctx.fleet, old.fleet, cluster))
        folder = backup_folder(found.fleet, cluster, root)
        with _optional(spec.name):
            files, missing = _back_up_parts_with_leader(found, cluster, folder)
        _prune(folder, found.fleet.owner, cluster, keep=found.fleet.clusters[cluster].backup.keep)
        if not will and files:
            lines.append(_last_backup(spec.name, files))
        lines += missing
    return tuple(lines)


def back_up_destroyed(ctx: Context, cluster: str, *, root: Path) -> list[str]:
    """Back up a cluster before `pulumi destroy`, unless its settings forbid it.

    Old backups stay, because a repeated destroy finds a swarm that has lost its services already.

    :param root: the project's folder.
    :returns: a line with the files, and one for each part without a backup.
    """
    spec = ctx.fleet.clusters[cluster]
    if not spec.backup.automatic:
        return []
    with ReachableManagers(ctx, cluster).open(None) as found:
        if found is None:
            return [f"{spec.name}: no backup: none of its managers knows a leader"]
    with _optional(spec.name):
        files, missing = _back_up_parts_with_leader(ctx, cluster, backup_folder(ctx.fleet, cluster, root))
    return [*([_last_backup(spec.name, files)] if files else []), *missing]


def _last_backup(name: str, files: list[Path]) -> str:
    return f"{name}: backup before its deletion: {', '.join(map(str, files))}"


@contextmanager
def _optional(name: str) -> Iterator[None]:
    """Add the setting that skips an automatic backup to its errors."""
    try:
        yield
    except MetalError as error:
        if not isinstance(error, Cancelled):
            option = f"set `clusters.{name}.backup.automatic: false` in the stack file"
            error.next_step = f"{error.next_step}. To go on without a backup, {option}" if error.next_step else option
        raise


def write_backup(ctx: Context, folder: Path, label: Label, content: bytes) -> Path:
    """Encrypt and write one file with mode 0600, completely or not at all."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    stamp = label.taken.replace(":", "").replace("-", "")
    path = folder / f"{label.cluster}-{label.kind}-{stamp}{_SUFFIX}"
    handle, fresh = tempfile.mkstemp(prefix=".backup-", dir=folder)  # mode 0600
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(seal(ctx.credentials.seed(ctx.fleet.seed_number), label, content))
            file.flush()
            os.fsync(file.fileno())
        os.replace(fresh, path)
    except BaseException:
        Path(fresh).unlink(missing_ok=True)
        raise
    return path


def _back_up_parts_with_leader(ctx: Context, cluster: str, folder: Path) -> tuple[list[Path], list[str]]:
    """Return the files that were written, and a line for each missing part."""
    files: list[Path] = []
    missing: list[str] = []
    spec = MemberSpec.asking(ctx.fleet, cluster)
    if isinstance(find_leader(ctx, spec, deadline=ctx.run.deadline(_LOOK_SECONDS)), str):
        host, content = take_snapshot(ctx, cluster, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul))
        files.append(write_backup(ctx, folder, _label(ctx, cluster, BackupKind.CONSUL, host), content))
    else:
        missing.append(f"{cluster}: no backup of Consul: none of its servers knows a leader")
    with ReachableManagers(ctx, cluster).open(None) as found:
        try:
            if found is None:
                raise _LeaderUnreachable("none of its managers knows a leader")
            files.append(_back_up_swarm(ctx, cluster, folder, *found))
        except _LeaderUnreachable as error:
            missing.append(f"{cluster}: no backup of the swarm: {error.what}")
    return files, missing


def _prune(folder: Path, owner: str, cluster: str, *, keep: int) -> None:
    """Delete the cluster's older backups. Another stack may have the same `backup.folder` and cluster name."""
    for kind in BackupKind:
        paths = sorted(folder.glob(f"{cluster}-{kind}-*{_SUFFIX}"))
        for path in [path for path in paths if _is_backup_of(path, owner, cluster)][:-keep]:
            path.unlink(missing_ok=True)


def _is_backup_of(path: Path, owner: str, cluster: str) -> bool:
    """Return False also for a file that cannot be read, or is no backup."""
    try:
        with path.open("rb") as file:
            label = read_label(file.readline(_LABEL_BYTES) + file.readline(_LABEL_BYTES))
    except OSError, MetalError:
        return False
    return (label.owner, label.cluster) == (owner, cluster)


def _back_up_swarm(ctx: Context, cluster: str, folder: Path, api: DockerApi, view: View) -> Path:
    """Copy the raft directory of the leader, because only the leader surely has all acknowledged changes."""
    (leader,) = [node for node in view.nodes if node.leader]
    # A host that is about to leave is in no pool, but may still be the leader.
    host = next((name for name in (*ctx.fleet.hosts, *ctx.fleet.unmanaged) if leader.is_of(name)), None)
    if host is None or not reachable_hosts(ctx, [host]):
        raise _LeaderUnreachable(f"the leader of {cluster}, {leader.name}, is on hold, lost or not in the inventory")
    try:
        ssh = connect(ctx, host, ctx.fleet.deadlines.evict)
    except HostError as error:
        if error.fault not in SILENT:
            raise
        raise _LeaderUnreachable(f"the leader of {cluster}, {host}, does not answer", seen=error.seen) from None
    # Raft keeps the index of the last committed entry in memory until the next entry. A new cluster that is forced from
    # a copy drops all entries behind that index. So this writes one more entry, which changes nothing. Source: etcd,
    # wal.Save and raft.MustSync; swarmkit, manager/state/raft/storage.go.
    rewrite(api, leader.id, deadline=ctx.run.deadline(ctx.fleet.deadlines.swarm), host=api.host)
    label = _label(ctx, cluster, BackupKind.SWARM, host, view.swarm)
    key = api.unlock_key() if view.settings and view.settings.autolock else ""
    return write_backup(ctx, folder, label, join_swarm(key, copy_raft(ctx, ssh)))


# With autolock, the key is in a line before the archive.
_UNLOCK = b"unlock key: "


def join_swarm(key: str, archive: bytes) -> bytes:
    """Return the content of a swarm's backup. The key is empty without autolock."""
    return (_UNLOCK + f"{key}\n".encode() if key else b"") + archive


def split_swarm(content: bytes) -> tuple[str, bytes]:
    """Return the unlock key in the backup of a swarm, or an empty string, and the archive."""
    if not content.startswith(_UNLOCK):
        return "", content
    key, _, archive = content.removeprefix(_UNLOCK).partition(b"\n")
    return key.decode(), archive


def read_member(archive: bytes, name: str) -> bytes:
    """Return a file of a .tar.gz; empty if there is none of that name."""
    with tarfile.open(fileobj=io.BytesIO(archive), mode="r|gz") as members:
        files = (members.extractfile(each) for each in members if each.name == name)
        return next((file.read() for file in files if file), b"")


def _label(ctx: Context, cluster: str, kind: BackupKind, host: str, swarm: str = "") -> Label:
    taken = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    return Label(ctx.fleet.owner, cluster, kind, host, taken, swarm)
