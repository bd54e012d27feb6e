"""A stack that runs the code of another commit."""

import subprocess
from pathlib import Path

from tests.engine.project import CHECKOUT, SERVER
from tests.lab.stack import LabStack


def use_commit(stack: LabStack, commit: str, folder: Path) -> None:
    """Let the stack run the program and the provider of another commit."""
    for cluster in stack.fleet.get("clusters", {}).values():
        if cluster.get("backup", {}).get("volumes") == "none":  # earlier releases say that without the key
            del cluster["backup"]["volumes"]
    folder.mkdir()
    archive = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, check=True, capture_output=True).stdout
    subprocess.run(["tar", "-x"], cwd=folder, input=archive, check=True)
    stack.project.environment["PYTHONPATH"] = str(folder)
    project = stack.project.folder / "Pulumi.yaml"
    project.write_text(project.read_text().replace(str(SERVER), str(folder / SERVER.relative_to(CHECKOUT))))


def use_checkout(stack: LabStack) -> None:
    """Undo :func:`use_commit`."""
    folder, project = Path(stack.project.environment.pop("PYTHONPATH")), stack.project.folder / "Pulumi.yaml"
    project.write_text(project.read_text().replace(str(folder / SERVER.relative_to(CHECKOUT)), str(SERVER)))
