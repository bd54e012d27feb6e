"""Files with which a CI runs `metalswarm ci`, and what the repository needs besides."""

import os
import re
import shlex
from importlib.resources import files
from pathlib import Path

from metalswarm.commands.review.approval import LABEL
from metalswarm.errors import SettingsError
from metalswarm.local.manual import manual
from metalswarm.paths import path_exists
from metalswarm.project.checkout import CHECKOUT

_SCRIPT = "tools/ci.sh"


def ci_files(root: Path) -> dict[Path, str]:
    """Return the texts of the missing files of a project.

    :param root: the project's folder. Its repository may have others too.
    :raises SettingsError: a file exists with another text.
    """
    project = root.resolve()
    # Forges look for workflows only there.
    top = next((folder for folder in (project, *project.parents) if path_exists(folder / ".git")), project)
    workflows = Path(os.path.relpath(top)) / ".github" / "workflows"
    script = shlex.quote(os.path.relpath(project / _SCRIPT, top))
    texts = files("metalswarm.project").joinpath("workflows")
    wanted = {
        workflows / name: texts.joinpath(name).read_text("utf-8").replace(_SCRIPT, script)
        for name in ("preview.yml", "deploy.yml")
    }
    # A checkout has a script of its own.
    if project != CHECKOUT:
        wanted[root / _SCRIPT] = texts.joinpath("ci.sh").read_text("utf-8")
    missing = {path: text for path, text in wanted.items() if not os.path.lexists(path)}
    changed = [path for path, text in wanted.items() if path not in missing and path.read_bytes() != text.encode()]
    if of_others := [path for path in changed if _without_script(path.read_text()) == _without_script(wanted[path])]:
        raise SettingsError(
            [f"{path}: runs another project of this repository; allowed: one project" for path in of_others],
            next_step="keep the stacks of both in one project, or move this project into a repository of its own",
        )
    if changed:
        moves = " && ".join(f"mv {shlex.quote(str(path))} {shlex.quote(f'{path}.old')}" for path in changed)
        raise SettingsError(
            [f"{path}: exists already, with another text; allowed: no such file" for path in changed],
            next_step=f"`{moves}`, then run the same command again, and move your changes into the new files",
        )
    return missing


def _without_script(workflow: str) -> str:
    return re.sub(rf"exec .*?{re.escape(_SCRIPT)}'?", "", workflow)


def repository_steps(root: Path) -> list[str]:
    """Return how to set up the repository of a project for its stacks."""
    stacks = sorted(path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in root.glob("Pulumi.*.yaml"))
    return [
        "For pull requests, in the repository on GitHub, Gitea or Forgejo:",
        "  1. Register a Linux runner that reaches hosts and BMCs, with the label self-hosted. On Gitea and Forgejo,",
        "     give it the label ubuntu-24.04 too. It needs Python 3.15, and must be able to install requirements.txt.",
        "  2. Create a directory on the runner for data that stays, and name it in the stack file, as in",
        "     `folder: /srv/metalswarm`.",
        "  3. Set the secret PULUMI_CONFIG_PASSPHRASE, and the variable PULUMI_BACKEND_URL: the address at which the",
        "     runner finds the state. `pulumi whoami --verbose` prints yours. If it is a local directory, first",
        f'     move the state, as the section "Set up the repository" in {manual("operations/pull-requests.md")}',
        "     explains. In .envrc, change `true` to `false` in the line of PULUMI_SKIP_CHECKPOINTS.",
        f"  4. Create the label {LABEL}, which approves erased disks.",
        "  5. Commit all files, and push them to main. Protect main, and require the check `preview` on GitHub,",
        "     `Preview / preview (pull_request)` on Gitea and Forgejo.",
        f"  6. Set the variable METALSWARM_STACKS to `{' '.join(stacks)}`. Each later push to main is deployed.",
    ]
