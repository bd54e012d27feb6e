"""Operations of many threads begin at once in a process that has loaded nothing yet."""

import re
import subprocess
import sys
from pathlib import Path

PROGRAM = """
import threading
from metalswarm.runtime.provider.process import process

start = threading.Barrier(64)
failed = []


def operate():
    start.wait()
    try:
        process.load_clients()
        from metalswarm.consul.state import observe_member
        from metalswarm.docker.config import observe_engine
        from metalswarm.stackengine.ring import observe_manager_node
        from metalswarm.swarm.managers import observe_node
        from metalswarm.machine.power import read_power
    except BaseException as error:
        failed.append(repr(error))


threads = [threading.Thread(target=operate, daemon=True) for _ in range(64)]
[thread.start() for thread in threads]
[thread.join(60) for thread in threads]
assert not failed, failed[:3]
assert not any(thread.is_alive() for thread in threads)
"""


def test_a_first_wave_of_operations_loads_what_it_needs_without_a_deadlock():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr


def test_it_names_every_module_that_a_provider_imports_in_an_operation():
    from metalswarm.runtime.provider.acts import MODULES

    texts = [path.read_text() for path in (Path(__file__).resolve().parents[3] / "providers").glob("*.py")]
    lazy = {name for text in texts for name in re.findall(r"^ {8,}from (metalswarm[\w.]+) import", text, re.MULTILINE)}
    assert lazy - {"metalswarm.errors"} == {*MODULES}
