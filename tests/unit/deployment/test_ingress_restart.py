"""A restart of all tasks never leaves a service without replicas."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.deployment import ingress_restart
from metalswarm.errors import Cancelled
from metalswarm.wait import Run
from tests.docker_entries import ManagerOf


@pytest.mark.parametrize("names", [["web"], ["web", "api"]])
def test_a_cancelled_restart_restores_the_replicas(names, monkeypatch):
    run, replicas = Run(), {name: [] for name in names}
    spec = {"Mode": {"Replicated": {"Replicas": 2}}, "TaskTemplate": {}}
    entries = {name: {"ID": name, "Version": {"Index": 1}, "Spec": {**spec, "Name": name}} for name in names}

    def service_update(name, version, spec, *, rollback):
        replicas[name].append(spec["Mode"]["Replicated"]["Replicas"])
        run.cancel.set()

    api = SimpleNamespace(services=entries.values, service=entries.get, service_update=service_update)
    api.nodes, api.service_tasks = list, lambda ids: []

    def context(run):
        return SimpleNamespace(run=run, fleet=SimpleNamespace(deadlines=SimpleNamespace(swarm=5)), with_run=context)

    def any_manager(ctx, cluster):
        return lambda: ctx.run.pause(0) or nullcontext(ManagerOf(api))

    monkeypatch.setattr(ingress_restart, "any_manager", any_manager)
    ctx = context(run)
    with pytest.raises(Cancelled):
        ingress_restart.Restart(ctx, "blue", any_manager(ctx, "blue"), names).all_at_once()
    assert replicas["web"] == [0, 2, 2]
