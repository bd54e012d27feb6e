"""Secret arguments of components, in programs that run with Pulumi's mocks."""

import json

import pulumi
import pytest

from metalswarm.settings.secrets.secrecy import Secrecy, secure_values
from tests.unit.components.test_public import blue, host
from tests.unit.components.test_public import run as run  # the fixture

SECRET = "hunter2-4711"


def secret_inputs(run, resource: str) -> set[str]:
    inputs = run.told[resource].inputs
    return {name for name, value in inputs.items() if pulumi.runtime.rpc.is_rpc_secret(value)}


def test_only_the_command_with_a_secret_is_a_secret_input(run):
    def program():
        command = ["cd /opt", pulumi.Output.concat("agent enroll --token ", pulumi.Output.secret(SECRET))]
        return host(1, hooks={"agent": {"after": "ready", "run": command, "delete": "agent leave"}}).address

    run(program)
    assert secret_inputs(run, "Hook n1.agent") == {"run"}
    assert secret_inputs(run, "FleetPlan prod") == {"settings", "secrecy"}
    assert secret_inputs(run, "HostReady n1") == set()


def test_a_secret_in_the_environment_of_a_docker_stack_makes_the_settings_secret(run, tmp_path, monkeypatch):
    monkeypatch.setattr("metalswarm.components.internal.inputs.has_docker", lambda: False)
    run.config["metalswarm:seed"] = "QUJD" * 10 + "QUI="
    (tmp_path / "shop.yml").write_text("services: {db: {image: 'redis:7', environment: {WORD: '${WORD}'}}}")

    def program():
        shop = {"files": "shop.yml", "environment": pulumi.Output.secret({"WORD": SECRET})}
        return blue(host(1), stacks={"shop": shop}, address_pool="172.30.0.0/16").endpoints

    run(program)
    assert "settings" in secret_inputs(run, "FleetPlan prod")


def test_a_secret_that_changes_its_form_makes_all_settings_secret(run):
    run(lambda: host(1, hooks={"a": {"after": "ready", "run": "true", "deadline": pulumi.Output.secret("7m")}}).address)
    assert secret_inputs(run, "Hook n1.a") == {"access", "assignment", "deadline", "moment", "run"}


def test_a_program_without_secrets_has_no_secret_input(run):
    run(lambda: host(1, hooks={"a": {"after": "ready", "run": pulumi.Output.from_input("true")}}).address)
    assert [name for name in run.told if secret_inputs(run, name)] == []
    assert "secrecy" not in run.told["FleetPlan prod"].inputs


@pytest.mark.parametrize("value", [SECRET, SECRET * 30])
def test_a_refused_secret_is_not_shown(run, value):
    refusal = run.refuses(lambda: host(1, on_leave=pulumi.Output.secret(value)).address)
    assert "on_leave = [secret]" in refusal
    assert "hunter" not in refusal


@pytest.mark.parametrize(
    ("secret", "message", "shown"),
    [
        ("cd /opt\n  enroll 4711\n", "tried: enroll 4711", "tried: [secret]"),
        ('pass"word', json.dumps(['pass"word']), '["[secret]"]'),
        ("enroll 4711-0815", "tried: enroll 4711-08...; more...", "tried: [secret]...; more..."),
        ("on", "no answer on port 22", "no answer on port 22"),
    ],
)
def test_messages_are_masked(secret, message, shown):
    assert Secrecy.of(secret).masked(message) == shown


def test_the_stack_file_tells_which_values_are_encrypted():
    stored = {"hooks": {"a": {"run": ["cd /", {"secure": "v1:x"}], "after": "ready"}}}
    decrypted = {"hooks": {"a": {"run": ["cd /", SECRET], "after": "ready"}}}
    assert [*secure_values(stored, decrypted)] == [SECRET]
