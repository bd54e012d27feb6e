"""Checks of paths that fail if the answer is unknown.

The methods of `Path` with these names return False after any error. A guard would then take a file in a forbidden
directory for a missing one.
"""

import errno
import stat
from pathlib import Path

_MISSING = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def path_exists(path: Path) -> bool:
    """Return True if the path leads to anything.

    :raises OSError: that cannot be found out.
    """
    return _mode(path) is not None


def is_file(path: Path) -> bool:
    """Return True if the path leads to a regular file.

    :raises OSError: that cannot be found out.
    """
    return stat.S_ISREG(_mode(path) or 0)


def is_dir(path: Path) -> bool:
    """Return True if the path leads to a directory.

    :raises OSError: that cannot be found out.
    """
    return stat.S_ISDIR(_mode(path) or 0)


def _mode(path: Path) -> int | None:
    try:
        return path.stat().st_mode
    except ValueError:  # no file has a null character in its name
        return None
    except OSError as error:
        if error.errno in _MISSING:
            return None
        raise
