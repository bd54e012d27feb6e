"""Tar archives in memory."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Mapping

__all__ = ["pack_files"]


def pack_files(files: Mapping[str, bytes]) -> bytes:
    """Return an uncompressed archive with these contents, by path."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()
