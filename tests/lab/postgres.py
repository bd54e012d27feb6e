"""Debian's PostgreSQL as an image for lab hosts, and a client for it."""

import hashlib
import re
import socket
import struct
import tarfile
from pathlib import Path
from subprocess import check_output

from lab.image import ensure_image
from lab.mirror import ensure_packages
from lab.spec import LabSpec
from metalswarm.wait import Run

PORT, BIN = 5432, "/usr/lib/postgresql/17/bin"
_MD5 = struct.pack("!i", 5)
_PROGRAMS = ("postgres", "initdb", "pg_amcheck", "pg_basebackup")
_START = f"""
[ -e /data/pg/PG_VERSION ] || {{ {BIN}/initdb -N -k /data/pg; echo 'host all all all trust' >>/data/pg/pg_hba.conf; }}
exec {BIN}/postgres -D /data/pg -h '*' -k ''
"""
SERVICE = {
    "image": "metalswarm/postgres:17",
    "command": ["/bin/sh", "-ec", _START],
    "user": "postgres",
    "stop_signal": "SIGINT",
    "volumes": ["data:/data"],
    "ports": [{"target": PORT, "published": PORT, "mode": "host"}],
    "deploy": {"endpoint_mode": "dnsrr", "placement": {"constraints": ["node.role == worker"]}},
}


def postgres_root(spec: LabSpec, folder: Path) -> Path:
    """Return a root file system for `docker import`, with only the libraries that the programs need."""
    base, tree = ensure_image(spec.cache, spec.system, Run()), folder / "tree"
    packages = ensure_packages(spec.cache, spec.system, Run(), more=("postgresql-17", "busybox-static"), base=False)
    for package in packages.glob("*.deb"):
        if re.match("postgresql-|busybox|lib(?!llvm|perl|z3)", package.name):
            check_output(["dpkg-deb", "-x", package, tree])
    loader = next(base.glob("usr/lib/*-linux-gnu/ld-linux*"))
    search = f"{loader.parent}:{tree / loader.parent.relative_to(base)}"
    files = {f"{BIN}/{name}": tree / BIN[1:] / name for name in _PROGRAMS}
    for program in [*files.values()]:
        listed = check_output([loader, "--library-path", search, "--list", program], text=True)
        files |= {str(Path("/usr/lib", name)): path for name, path in re.findall(r"(\S+) => (\S+)", listed)}
    files |= {f"/{path}": tree / path for path in ("usr/lib/postgresql/17/lib", "usr/share/postgresql/17")}
    (folder / "passwd").write_text("root:x:0:0::/:\npostgres:x:999:999::/:\n")
    files |= {"/bin/sh": tree / "usr/bin/busybox", "/etc/passwd": folder / "passwd"}
    with tarfile.open(folder / "root.tar", "w", dereference=True) as archive:
        for name, path in files.items():
            archive.add(path, name, filter=lambda entry: None if "bitcode" in entry.name else entry)
        for name in ("data", "usr/share/zoneinfo"):
            entry = tarfile.TarInfo(name)
            entry.type, entry.uid, entry.mode = tarfile.DIRTYPE, 999, 0o700
            archive.addfile(entry)
    return folder / "root.tar"


def _md5(data: bytes) -> bytes:
    return hashlib.md5(data).hexdigest().encode()


def query(address: str, sql: str, password: str = "") -> list[str]:
    """Return the first column of each row, once the transaction is committed.

    :raises OSError: no connection, or an error of the server.
    Source: PostgreSQL manual, "Frontend/Backend Protocol".
    """
    rows = []
    with socket.create_connection((address, PORT), timeout=40) as connection, connection.makefile("rb") as answers:
        for kind, body in ((b"", b"\0\3\0\0user\0postgres\0\0"), (b"Q", sql.encode() + b"\0")):
            connection.sendall(kind + struct.pack("!i", len(body) + 4) + body)
            while kind != b"Z":
                kind = answers.read(1)
                body = answers.read(max(0, int.from_bytes(answers.read(4)) - 4))
                if kind in (b"", b"E"):
                    raise ConnectionError(body or "closed")
                if kind == b"R" and body[:4] == _MD5:
                    answer = b"md5" + _md5(_md5(f"{password}postgres".encode()) + body[4:]) + b"\0"
                    connection.sendall(b"p" + struct.pack("!i", len(answer) + 4) + answer)
                rows += [body[6:].decode()] if kind == b"D" else []
    return rows
