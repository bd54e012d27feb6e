"""Limits of Pulumi that `metalswarm/runtime` works around, shown without the workarounds.

If a test fails after an upgrade of Pulumi, the modules that it names may no longer be needed.
"""

import inspect
import signal
import subprocess
from pathlib import Path

import pulumi
import pytest
from pulumi import dynamic
from pulumi.runtime.proto import provider_pb2

from tests.engine.project import Project
from tests.waiting import wait_for

pytestmark = pytest.mark.engine

PARTS = """
import os
from pathlib import Path
from pulumi import dynamic


class Provider(dynamic.ResourceProvider):
    def create(self, props):
        return dynamic.CreateResult(props["name"], props)

    def diff(self, id_, olds, news):
        changes = olds["version"] != news["version"]
        replaces = ["version"] if changes and id_ != "base" else []
        if olds.get("below") != news.get("below"):
            changes, replaces = True, ["below"]
        return dynamic.DiffResult(changes, replaces, delete_before_replace=True)

    def update(self, id_, olds, news):
        raise Exception("cannot update")

    def delete(self, id_, props):
        Path(f"deleted-{id_}").touch()
        if id_ == os.environ.get("UNDELETABLE"):
            raise Exception("cannot delete")


class Part(dynamic.Resource):
    def __init__(self, name, version, opts=None, **props):
        super().__init__(Provider(), name, {"name": name, "version": version, **props}, opts)
"""
PROGRAM = """
import pulumi
from parts import Part

config = pulumi.Config()
base = Part("base", config.get("base") or "1")
middle = Part("middle", config.get("middle") or "1", pulumi.ResourceOptions(depends_on=[base]))
Part("top", "1", below=middle.id)
"""


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, pulumi_bin: Path) -> Project:
    project = Project(tmp_path_factory.mktemp("built") / "project", pulumi_bin)
    project.environment["PULUMI_CONTINUE_ON_ERROR"] = "true"
    project.create(PROGRAM, modules={"parts.py": PARTS}, stock_server=True).up().expect()
    return project


@pytest.fixture
def stack(built: Project, tmp_path: Path) -> Project:
    return built.copy(tmp_path / "project")


def test_a_refusal_is_shown_as_an_unhandled_error(project: Project) -> None:
    """program/exiting.py."""
    project.create("import pulumi\nraise pulumi.RunError('refused')\n")
    assert "program exited with non-zero exit code: 1" in project.preview().expect(ok=False).output


def test_an_update_does_not_end_after_a_failed_deletion(stack: Project) -> None:
    """provider/stall.py, provider/presence.py, program/settle.py and program/exiting.py."""
    stack.config({"middle": "2"})
    stack.environment["UNDELETABLE"] = "top"
    with stack.start("up", "--yes", "--skip-preview", "--stack", "dev") as engine:
        try:
            wait_for("the deletion has failed", (stack.folder / "deleted-top").exists, seconds=120)
            with pytest.raises(subprocess.TimeoutExpired):
                engine.wait(8)
            engine.send_signal(signal.SIGINT)
            engine.send_signal(signal.SIGINT)
        finally:
            engine.kill()
            stack.end_processes()


def test_a_replacement_that_is_skipped_after_a_failure_still_deletes_its_dependents(stack: Project) -> None:
    """program/registration.py and program/settle.py."""
    stack.config({"base": "2", "middle": "2"})
    output = stack.up(timeout=120).expect(ok=False).output
    assert "cannot update" in output
    assert (stack.folder / "deleted-top").exists()


def test_no_request_tells_a_provider_the_command_the_organisation_or_the_state() -> None:
    """command/, provider/stack_state.py, provider/partial.py, and `leaving` and `is_destroy` in provider/process.py."""
    requests = (provider_pb2.ProviderHandshakeRequest, provider_pb2.ConfigureRequest, provider_pb2.DeleteRequest)
    names = " ".join(field.name for request in requests for field in request.DESCRIPTOR.fields)
    assert "engine_address" in names
    for word in ("command", "operation", "reason", "destroy", "organization", "stack", "deployment", "targets"):
        assert word not in names


def test_a_dynamic_provider_has_no_cancellation_no_functions_and_no_partial_result() -> None:
    """server/interceptor.py, server/unfinished.py, provider/session.py and provider/preview.py."""
    methods = {name for name, _ in inspect.getmembers(dynamic.ResourceProvider, inspect.isfunction) if name[0] != "_"}
    assert methods == {"check", "configure", "create", "delete", "diff", "read", "update"}
    assert list(inspect.signature(dynamic.CreateResult).parameters) == ["id_", "outs"]


def test_the_standard_server_runs_four_operations_at_a_time() -> None:
    """server/main.py."""
    assert "max_workers=4)" in Path(dynamic.__file__).with_name("__main__.py").read_text()


def test_a_program_cannot_read_the_stored_outputs_of_its_components() -> None:
    """program/contents.py and program/destroying.py."""
    public = {name for name in vars(pulumi.ComponentResource) if name[0] != "_"}
    assert public == {"register_outputs"}


def test_a_preview_asks_no_provider_about_the_resources_of_an_emptied_program(stack: Project) -> None:
    """program/emptied.py, which also needs this private function of the SDK."""
    stack.write("import pulumi\n")
    stack.environment["UNDELETABLE"] = "top"
    assert stack.preview().expect().changes["delete"] == 3
    assert not list(stack.folder.glob("deleted-*"))
    assert inspect.iscoroutinefunction(pulumi.runtime.stack._wait_for_shutdown)


def test_the_sdk_keeps_protection_parallelism_and_the_list_of_settings_private() -> None:
    """program/internals.py."""
    public = [name for one in (pulumi.Resource, pulumi.Config) for name in dir(one) if name[0] != "_"]
    names = " ".join((*pulumi.__all__, *pulumi.runtime.__all__, *public)).lower()
    assert "get_config" in names
    for word in ("protect", "parallel", "get_all", "is_mock"):
        assert word not in names
