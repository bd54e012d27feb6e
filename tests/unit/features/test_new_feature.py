"""A new feature is one package and one name in the list. With those alone, it passes the contract test."""

import subprocess
import sys
from pathlib import Path

PACKAGE = {
    "__init__": "",
    "config": """
'text that a login shows'
Config, LEVELS = str, ("stack", "cluster", "pool")
""",
    "plan": """
from metalswarm.actions import Step
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan

class Motd(Feature):
    name, removable = "motd", True

    def describe(self, old, new, *, first):
        return Step(f"the greeting becomes {new}")

    def plan(self, spec, seen):
        return Plan(() if spec == seen else (Difference("motd", str(seen), str(spec)),))

FEATURE = Motd()
""",
    "host": """
from metalswarm.features.contract import OnHost

class Host(OnHost):
    def observe(self):
        return (self.ssh.read("/etc/greeting") or b"").decode() or None

    def apply(self):
        self.ssh.write("/etc/greeting", self.spec, mode=0o644) if self.spec else self.ssh.remove("/etc/greeting")
        return ""
""",
}
RUN = """
import sys, pytest
from metalswarm.settings.models import feature_names

feature_names.NAMES += ("motd",)

from metalswarm import features

features.__path__.append(sys.argv[1])

IN_POOL = {"clusters": {"blue": {"motd": "no"}}, "pools": {"core": {"motd": "howdy"}}}
EDITS = {"hello": {"motd": "hello"}, "howdy": IN_POOL}

class WithCase:
    def pytest_runtest_setup(self, item):
        tests, path = item.module, "/etc/greeting"
        tests.CASES["motd"] = tests.Case(EDITS.get, tuple(EDITS), tests.file(path), lambda host: host.remove(path))

options = ["-q", "-k", "motd", "-p", "no:cacheprovider", f"--basetemp={sys.argv[1]}/tests"]
sys.exit(pytest.main([*options, "tests/unit/features/test_contract.py"], [WithCase()]))
"""


def test_a_package_and_its_name_are_a_whole_feature(tmp_path):
    (tmp_path / "motd").mkdir()
    for name, text in PACKAGE.items():
        (tmp_path / f"motd/{name}.py").write_text(text)
    checkout = Path(__file__).parents[3]
    done = subprocess.run(
        [sys.executable, "-c", RUN, tmp_path], cwd=checkout, capture_output=True, text=True, timeout=300
    )
    assert (done.returncode, "7 passed" in done.stdout) == (0, True), done.stdout + done.stderr
