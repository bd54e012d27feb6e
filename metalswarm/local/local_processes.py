"""Processes on this workstation, told apart even if the system reuses an ID."""


def identity_of(pid: int) -> str:
    """Return ID and start time of a process, which no other process has; empty if it has ended."""
    import psutil

    try:
        process = psutil.Process(pid)
        return "" if process.status() == psutil.STATUS_ZOMBIE else f"{pid} {process.create_time()}"
    except psutil.Error:
        return ""


def is_running(identity: str) -> bool:
    """Return True if the process with this result of :func:`identity_of` runs on this machine."""
    pid = identity.partition(" ")[0]
    return pid.isdecimal() and identity_of(int(pid)) == identity
