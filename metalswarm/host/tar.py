"""Tar archives in memory."""

import io
import tarfile
from collections.abc import Mapping


def pack_files(files: Mapping[str, bytes]) -> bytes:
    """Return an uncompressed archive with these contents, by path."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, content in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()
