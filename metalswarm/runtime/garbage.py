"""Garbage collection in the program and the provider, most of whose objects are classes and functions."""

import atexit
import gc

# By default Python collects after every 2,000, which slows the imports down.
_NEW_OBJECTS = 50_000


def collect_rarely() -> None:
    """Look for garbage less often, and not at the exit of this process, for which the engine waits."""
    gc.set_threshold(_NEW_OBJECTS)
    atexit.register(gc.freeze)
