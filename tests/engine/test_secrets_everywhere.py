"""A step prints secrets from every place and fails. Neither the commands' output nor any stored file has one."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Project
from tests.planted_secrets import STORED, leaks, plant, printed

pytestmark = [pytest.mark.engine, pytest.mark.full]

SETTING = "true planted4setting"
# The hook reads the Docker stacks, as a release does.
CARELESS = """
import os
from pathlib import Path

from metalswarm.logs.debug_log import logged
from metalswarm.deployment.deploy import read_stacks
from metalswarm.features.https.host import Host
from metalswarm.providers import hook
from metalswarm.runtime.provider.process import process
from tests.engine.fakemetal import links  # replaces all hosts


class Hook(hook.HookProvider):
    def apply(self, props, before):
        ctx = process.ctx(props["owner"])
        read_stacks(ctx, "blue", Path.cwd())
        text = Path("printed").read_text()
        ctx.run.progress(text)
        process.session.warn(text)
        with logged("ssh", props["host"], text):
            if os.environ.get("FAILURE"):
                raise ValueError(text)
        return {}


hook.HookProvider = Hook
Host.after_return = lambda self: None  # the hosts have no SSH
"""


def command(stack: Project, *arguments: str) -> str:
    argv = [sys.executable, "-m", "metalswarm.cli.main", *arguments]
    done = subprocess.run(argv, cwd=stack.folder, env=stack.variables, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def stored(stack: Project) -> str:
    files = (file for file in (stack.folder / ".metalswarm").rglob("*") if file.is_file())
    return "\n".join([stack.state_text(), *(file.read_text(errors="replace") for file in files)])


def test_no_output_and_no_state_has_a_planted_secret(tmp_path: Path, pulumi_bin: Path, compose_bin: Path) -> None:
    stack = create_stack(tmp_path / "project", pulumi_bin)
    stack.environment |= {**STORED, "FAKE_PLAN": "true", "METALSWARM_LOG": "debug"}
    stack.write("import careless\nimport metalswarm\n\nmetalswarm.run()\n", modules={"careless.py": CARELESS})
    (stack.folder / "printed").write_text(printed(SETTING))
    stack.config({"metalswarm:fleet": plant(stack.folder) | {"hooks": {"agent": {"after": "ready", "run": "true"}}}})
    outputs = {"validate": command(stack, "validate", "Pulumi.dev.yaml", "--show")}
    path = "metalswarm:fleet.hooks.agent.run"
    stack.run("config", "set", "--stack", "dev", "--secret", "--path", path, SETTING).expect()

    outputs["plan"] = command(stack, "plan", "--stack", "dev", "--markdown")
    for failure in ("", "yes"):
        stack.environment["FAILURE"] = failure
        if failure:
            stack.run("config", "set", "--stack", "dev", "--secret", "--path", path, f"{SETTING}\n: x").expect()
        update = stack.up("--diff", "--debug").expect(ok=not failure)
        assert "#7 0.21 ${CACHE}" in update.output
        outputs[f"update {failure}"] = update.output + json.dumps(update.events)
        outputs[f"state {failure}"] = stored(stack)
    (stack.folder / "shop/.env").write_text("CACHE=planted4edited\n")
    outputs["preview"] = stack.preview("--diff", "--show-sames").expect().output
    assert {name: leaks(output) for name, output in outputs.items()} == {name: set() for name in outputs}
