"""Modules that operations need, imported together.

Operations run in many threads. Two threads that import modules which import each other can block forever. So one thread
imports everything before the first operation. Previews do not import this module.
"""

from importlib import import_module

from metalswarm.settings.models.features import feature_modules

MODULES = (
    "metalswarm.cluster.rollout_state.trials",
    "metalswarm.commands.cluster_backup.backup",
    "metalswarm.compose.syntax.names",
    "metalswarm.consul.formed",
    "metalswarm.consul.join",
    "metalswarm.consul.leave",
    "metalswarm.consul.stack_tokens",
    "metalswarm.consul.state",
    "metalswarm.deployment.image_volumes",
    "metalswarm.docker.config",
    "metalswarm.docker.engine",
    "metalswarm.features.host",
    "metalswarm.features.https.gate",
    "metalswarm.features.https.release",
    "metalswarm.features.service",
    "metalswarm.host.ready",
    "metalswarm.machine.boot",
    "metalswarm.machine.fencing",
    "metalswarm.machine.lifecycle",
    "metalswarm.machine.observe",
    "metalswarm.machine.power",
    "metalswarm.machine.preflight",
    "metalswarm.netboot.boot_host",
    "metalswarm.pki.authority",
    "metalswarm.pki.secrets",
    "metalswarm.portainer.environment",
    "metalswarm.portainer.registration",
    "metalswarm.portainer.update",
    "metalswarm.rollout.hooks",
    "metalswarm.rollout.reinstall",
    "metalswarm.rollout.rolling",
    "metalswarm.rollout.system",
    "metalswarm.runtime.provider.partial",
    "metalswarm.settings.secrets.credentials",
    "metalswarm.settings.models.hooks",
    "metalswarm.stackengine.node",
    "metalswarm.stackengine.ring",
    "metalswarm.swarm.contents",
    "metalswarm.swarm.membership.needed",
    "metalswarm.swarm.membership.gates",
    "metalswarm.swarm.network.ingress",
    "metalswarm.swarm.membership.join",
    "metalswarm.swarm.supervision.maintain",
    "metalswarm.swarm.managers",
    "metalswarm.swarm.record",
    "metalswarm.deployment.deploy",
    "metalswarm.locks",
    "metalswarm.deployment.drift",
    "metalswarm.deployment.results",
    "metalswarm.deployment.steps",
    "metalswarm.volumes.inspecting.leftovers",
    "metalswarm.volumes.updating.update",
)

# Not as statements, because a linter removes imports that nothing uses.
for name in MODULES:
    import_module(name)
for part in ("checks", "ports", "roles", "silence"):
    feature_modules(part)
