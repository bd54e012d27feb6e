"""What dials hosts, replaced by the world of this folder; imported by the provider server."""

from contextlib import nullcontext
from unittest.mock import create_autospec

import metalswarm.consul.formed
import metalswarm.consul.join
import metalswarm.consul.leave
import metalswarm.deployment.deploy
import metalswarm.docker.engine
import metalswarm.features.backups.host
import metalswarm.features.host
import metalswarm.machine.boot
import metalswarm.machine.lifecycle
import metalswarm.machine.power
import metalswarm.portainer.environment
import metalswarm.rollout.reinstall
import metalswarm.rollout.rolling
import metalswarm.rollout.successors
import metalswarm.rollout.system
import metalswarm.stackengine.node
import metalswarm.stackengine.ring
import metalswarm.swarm.contents
import metalswarm.swarm.membership.gates
import metalswarm.swarm.membership.join
import metalswarm.swarm.membership.leave
import metalswarm.swarm.membership.needed
import metalswarm.swarm.supervision.maintain
import metalswarm.volumes.updating.guard
import metalswarm.volumes.updating.update
from metalswarm.cluster.rollout_state.disrupt import at_once
from metalswarm.context import Context
from tests.engine.fakemetal import chassis, cluster

Context.bmcs = property(lambda self: chassis.Bmcs())
for module in (metalswarm.machine.boot, metalswarm.machine.lifecycle, metalswarm.machine.power):
    module.observe_marker = chassis.observe_marker
metalswarm.machine.lifecycle.make_ready = chassis.make_ready
metalswarm.machine.lifecycle.release_host = chassis.release_host
for module, names in {
    metalswarm.docker.engine: ("ensure_engine", "remove_engine"),
    metalswarm.consul.join: ("ensure_member",),
    metalswarm.consul.leave: ("remove_member",),
    metalswarm.swarm.membership.join: ("ensure_node",),
    metalswarm.swarm.membership.leave: ("ensure_removed",),
    metalswarm.swarm.supervision.maintain: ("rotate_swarm",),
    metalswarm.deployment.deploy: (
        "check_stacks",
        "deploy_stacks",
        "observe_services",
        "read_plans",
        "remove_stacks",
    ),
    metalswarm.stackengine.node: ("ensure_manager_node", "remove_manager_node"),
}.items():
    for name in names:
        setattr(module, name, getattr(cluster, name))
# Nothing runs on this metal, so nothing is drained or rebooted.
metalswarm.rollout.rolling.rolling = lambda ctx, host, access, layer: nullcontext(at_once)
metalswarm.rollout.system.change_system = metalswarm.features.host.change_features = lambda *given: []
metalswarm.features.backups.host.guard_update = metalswarm.features.backups.host.guard_host = lambda *given: None
metalswarm.features.host.remove_features = lambda *given: None
metalswarm.features.host.observe_features = lambda *given: metalswarm.features.host.Findings()
metalswarm.rollout.reinstall.ReachableManagers.open = lambda self, swarm, **_: nullcontext(None)
metalswarm.rollout.successors.await_new_servers = lambda ctx, name, host: None
metalswarm.swarm.membership.needed.refuse_needed_host = lambda ctx, name, host, wanted: None
metalswarm.volumes.updating.guard.before_erase = create_autospec(metalswarm.volumes.updating.guard.before_erase)
metalswarm.volumes.updating.update.ClusterVolumes = create_autospec(metalswarm.volumes.updating.update.ClusterVolumes)
metalswarm.volumes.updating.update.ClusterVolumes.return_value.name_anonymous.return_value = {}
metalswarm.swarm.contents.observe_contents = cluster.observe_contents
metalswarm.consul.formed.wait_formed = cluster.await_consul
metalswarm.swarm.membership.gates.wait_formed = cluster.await_managers
metalswarm.stackengine.ring.wait_formed = cluster.await_ring
metalswarm.portainer.environment.ensure_environment = lambda ctx, name: cluster.step(name, "Portainer is checked")
