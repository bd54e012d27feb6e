"""The last step of a release."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.deployment.cleanup import remove_unused
from metalswarm.model.labels import ONE_OFF_LABEL, OWNER_LABEL
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf


@pytest.mark.parametrize(
    ("label", "state", "stays"),
    [(ONE_OFF_LABEL, "complete", False), (ONE_OFF_LABEL, "running", True), ("other", "complete", True)],
)
def test_a_run_that_lost_its_workstation_does_not_keep_an_old_secret(label, state, stays):
    template = {"ContainerSpec": {"Secrets": [{"SecretID": "old"}]}}
    services = {"run": {"ID": "run", "Spec": {"Name": "web-run-1", "Labels": {label: "web"}, "TaskTemplate": template}}}
    secrets = {"old": {"ID": "old", "Spec": {"Name": "password", "Labels": {OWNER_LABEL: "shop/dev"}}}}
    manager = SimpleNamespace(
        host="n1",
        services=lambda: [*services.values()],
        secrets=lambda: [*secrets.values()],
        networks=list,
        configs=list,
        all_tasks=lambda: [{"ServiceID": "run", "DesiredState": "complete", "Status": {"State": state}}],
        service_remove=services.pop,
        remove=lambda _kind, id_: secrets.pop(id_),
    )
    ctx = SimpleNamespace(run=Run(), fleet=SimpleNamespace(owner="shop/dev"))
    remove_unused(ctx, "blue", lambda: nullcontext(ManagerOf(manager)), ())
    assert bool(services) == bool(secrets) == stays
