"""Cures for a backup repository that does not open, and progress while a command waits for its lock."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import copy_context
from threading import Event, Thread

from metalswarm.errors import MetalError
from metalswarm.ssh.session import Ssh
from metalswarm.wait import Run

WAITING = "/run/metalswarm-backup.waiting"
"""Names the owner of the lock for which a command of this host waits."""

_LOOK_SECONDS = 5.0
_STORE_LOGIN = "the secret that `backup.volumes.credentials` names, and run `pulumi up --refresh`"
# By the words of `cause_of` in repository.sh.
_CURES = {
    "the repository is gone": "run `pulumi up --refresh`, which creates an empty repository and starts anew. To keep "
    "the earlier backups, first restore the repository's files on the server",
    "its login is refused": f"store a valid login in {_STORE_LOGIN}",
    "its certificate is not trusted": f"renew the server's certificate, or add its CA to {_STORE_LOGIN}",
    "its server does not answer": "start the backup server, or let the hosts reach it",
}


def cure_at_url(error: str) -> str:
    """Return the advice for an error of a repository at a URL; empty if its cause is unknown."""
    return next((cure for cause, cure in _CURES.items() if cause in error), "")


@contextmanager
def showing_lock_waits(run: Run, ssh: Ssh) -> Iterator[None]:
    """Show each wait for a lock as progress. A command of the script prints nothing before its end."""
    has_ended = Event()

    def watch() -> None:
        shown = b""
        with suppress(MetalError):  # the command reports a lost connection
            while not has_ended.wait(_LOOK_SECONDS):
                if (wait := ssh.read(WAITING)) and wait != shown:
                    run.progress(f"{ssh.access.host}: {wait.decode(errors='replace').strip()}")
                    shown = wait

    Thread(target=copy_context().run, args=[watch], daemon=True).start()
    try:
        yield
    finally:
        has_ended.set()
