"""A provider server or a program that is killed by itself: the run ends and says so, and the next one goes on there."""

import json
import os
import signal
import subprocess
import sys

import pytest

from metalswarm.runtime.provider.presence import has_died
from tests.engine.test_link import HOST, PARTS, SETTLING
from tests.engine.test_link import chain as chain  # the fixture
from tests.waiting import wait_for

pytestmark = pytest.mark.engine

HANGING = """
import threading


def hang(verb, props):
    if props["host"] == "bad" and os.environ.get("HANG") == verb:
        LOG.with_name("pid").write_text(str(os.getpid()))
        threading.Event().wait(120)


class BaseLink("""


def test_a_killed_provider_server_ends_the_run(chain) -> None:
    parts = PARTS.replace("class BaseLink(", HANGING)
    for apply in ("act", "undo"):
        parts = parts.replace(f"        note({apply}=", f'        hang("{apply}", props)\n        note({apply}=')
    chain.environment["PULUMI_CONTINUE_ON_ERROR"] = "true"
    chain.write(SETTLING, modules={"parts.py": parts})
    # Another host would add a race: the engine ends the run itself if its comparison meets the dead server.
    chain.up_with({"bad": HOST})[0].expect()

    for incarnation, verb, with_signal in (
        ("g2", "undo", signal.SIGKILL),
        ("g3", "undo", signal.SIGTERM),
        ("g4", "act", signal.SIGKILL),
    ):
        wanted = {"bad": {"incarnation": incarnation, "size": 1}}
        chain.config({"hosts": json.dumps(wanted)})
        output = killed(chain, verb, with_signal)
        said = output.partition("Diagnostics:")[2]
        assert said.count("the provider process ended too early") == 1
        assert "next: run the same command again" in said
        assert "Traceback" not in output
        assert not list((chain.folder / ".metalswarm" / "run").glob("*")), (
            "nothing that the next run could take for its own"
        )

        outcome, done = chain.up_with(wanted)
        outcome.expect()
        assert {entry["host"] for entry in done} == {"bad"}
        assert [entry["incarnation"] for entry in done if "act" in entry] == [incarnation] * 3
    outcome, done = chain.up_with(wanted)
    assert (set(outcome.expect().changes), done) == ({"same"}, [])


WAITING = """
from metalswarm.runtime.provider.process import process
from metalswarm.wait import Run


def wait_for_others(verb):
    if os.environ.get("HANG") == verb:
        LOG.with_name("waits").touch()
        Run(cancel=process.session.cancel_event()).pause(120)


class BaseLink("""


@pytest.mark.parametrize("verb", ["act", "undo"])
def test_a_killed_program_ends_operations_that_wait(chain, tmp_path, verb) -> None:
    parts = PARTS.replace("class BaseLink(", WAITING)
    parts = parts.replace(f"        note({verb}=", f'        wait_for_others("{verb}")\n        note({verb}=')
    pid, temporary = tmp_path / "program", tmp_path / "temporary"
    temporary.mkdir()
    chain.environment |= {"PULUMI_CONTINUE_ON_ERROR": "true", "TMPDIR": str(temporary)}
    chain.write(f"import os\nopen({str(pid)!r}, 'w').write(str(os.getpid()))\n{SETTLING}", modules={"parts.py": parts})
    chain.up_with({"n1": HOST})[0].expect()

    wanted = {"n1": {"incarnation": "g2", "size": 1}}
    chain.config({"hosts": json.dumps(wanted)})
    chain.environment["HANG"] = verb
    engine = chain.start("up", "--yes", "--skip-preview", "--stack", "dev")
    try:
        wait_for("the operation waits", chain.log.with_name("waits").exists)
        os.kill(int(pid.read_text()), signal.SIGKILL)
        output, _ = engine.communicate(timeout=60)
    finally:
        engine.kill()
        del chain.environment["HANG"]
    assert engine.returncode
    assert output.partition("Diagnostics:")[2].count("the program ended too early") == 1, output
    assert "Traceback" not in output

    outcome, done = chain.up_with(wanted)
    outcome.expect()
    assert [entry["incarnation"] for entry in done if "act" in entry] == ["g2"] * 3
    assert not list(temporary.glob("metalswarm-*"))


def test_the_update_keeps_its_lock_while_pulumi_deletes_resources(chain) -> None:
    """`volume prune` and `volume restore` must refuse while a host leaves with its volumes."""
    imports = "from pathlib import Path\nfrom metalswarm.local.local_files import is_locked\n\n\nclass BaseLink("
    locked = '        note(locked=any(map(is_locked, Path(".metalswarm/run").glob("*.lock"))), undo='
    parts = PARTS.replace("class BaseLink(", imports).replace("        note(undo=", locked)
    chain.write(SETTLING, modules={"parts.py": parts})
    chain.up_with({"n1": HOST})[0].expect()

    outcome, done = chain.up_with({"n2": HOST})
    outcome.expect()
    assert [entry["locked"] for entry in done if "undo" in entry] == [True] * 3
    assert not list((chain.folder / ".metalswarm" / "run").glob("*"))


def killed(chain, verb: str, with_signal: signal.Signals) -> str:
    """Run an update, end its provider server in the middle of `verb`, and return what was said."""
    pid = chain.log.with_name("pid")
    pid.unlink(missing_ok=True)
    chain.environment["HANG"] = verb
    engine = chain.start("up", "--yes", "--skip-preview", "--stack", "dev")
    try:
        wait_for("the operation is under way", lambda: pid.exists() and bool(pid.read_text()))
        os.kill(int(pid.read_text()), with_signal)
        output, _ = engine.communicate(timeout=60)
    finally:
        engine.kill()
        del chain.environment["HANG"]
    assert engine.returncode
    return output


def test_the_lock_ends_with_the_process_however_it_ends(tmp_path) -> None:
    path = tmp_path / "run" / "server.lock"
    assert not has_died(path), "nobody has begun to act"
    text = (
        "import sys, threading; from pathlib import Path; from metalswarm.runtime.provider.presence import Presence\n"
        "from metalswarm.runtime.provider.session import Session; presence = Presence(Session())\n"
        "presence.announce(Path(sys.argv[1])); print('held', flush=True); threading.Event().wait(60)"
    )
    server = subprocess.Popen([sys.executable, "-c", text, str(path)], stdout=subprocess.PIPE, text=True)
    try:
        assert server.stdout
        assert server.stdout.readline() == "held\n"
        assert not has_died(path)
        server.kill()
        server.wait()
        assert has_died(path)
    finally:
        server.kill()
        server.wait()
