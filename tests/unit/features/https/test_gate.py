"""What the gate does with a trial that has ended, and how it undoes a change."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.errors import ClusterError
from metalswarm.features.https.trial import Candidate, Trial


def entry(image, port=80, action="rollback"):
    labels = {"traefik.enable": "true", "traefik.http.services.web.loadbalancer.server.port": str(port)}
    spec = {"Name": "shop_web", "Labels": labels, "TaskTemplate": {"ContainerSpec": {"Image": image}}}
    return {"ID": "web", "Version": {"Index": 1}, "Spec": {**spec, "UpdateConfig": {"FailureAction": action}}}


def test_a_drained_trial_task_is_no_verdict_on_its_version():
    api = SimpleNamespace(service_tasks=lambda ids: [{"Status": {"State": "shutdown"}}])
    unchecked = SimpleNamespace(has_health_check=False)
    probes = SimpleNamespace(managers=lambda: nullcontext(api), container=lambda task: unchecked)
    candidate = Candidate(entry("shop:1"), {}, entry("shop:2")["Spec"]["Labels"], {80}, may_run_twice=True)
    with pytest.raises(ClusterError, match="Swarm has stopped its trial task"):
        Trial(None, "blue", probes, candidate, entry("shop:2"))._look()
