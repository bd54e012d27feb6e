"""A stack of the real program on fake metal."""

from pathlib import Path

from metalswarm.policy import REINSTALLS
from tests.engine.project import CHECKOUT, Project

_ENTRY = """\
from metalswarm.runtime.program.provider_start import start_provider

start_provider()  # before the slow imports, as in a real program

from tests.engine.fakemetal.links import name_program

name_program()
"""


def create_stack(folder: Path, pulumi: Path, name: str = "dev", virtualenv: Path = Project.virtualenv) -> Project:
    """Create a stack; its inventory and its fleet document are left to the caller."""
    project = Project(folder, pulumi, "metalswarm", stack=name, virtualenv=virtualenv)
    project.environment |= {
        "FAKE_METAL": str(folder),
        "PULUMI_CONTINUE_ON_ERROR": "true",
        "PYTHONPATH": f"{CHECKOUT}:{Path(__file__).with_name('offline')}",
    }
    return project.create(_ENTRY + (CHECKOUT / "__main__.py").read_text())


def lasting_inputs(inputs, present):
    """Return the inputs that a later run reads.

    The reinstalls describe one run to policy packs, and a run's deletions count only until they are done.

    :param present: type and id of each resource in the state.
    """
    return inputs | {REINSTALLS: None, "deletions": sorted(present.intersection(inputs.get("deletions", ())))}
