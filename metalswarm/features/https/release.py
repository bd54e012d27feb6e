"""The steps of `https` before and after a release, which then has its certificates without waiting for the timer."""

import json
from collections.abc import Callable, Iterable
from dataclasses import asdict
from functools import partial
from pathlib import Path

from metalswarm.compose.generated.own_certificates import KeyPair, read_own_certificates
from metalswarm.compose.services.routes import is_routed, service_labels
from metalswarm.context import Context
from metalswarm.deployment.deploy import read_stacks
from metalswarm.errors import HostError, MetalError, PlanRefused
from metalswarm.features.https.files import COMMAND, HOME, SETTINGS
from metalswarm.features.https.host import Unprepared, render_settings
from metalswarm.features.https.managers import ask_managers, read_gateways, read_log, usable_managers
from metalswarm.features.https.plan import FEATURE
from metalswarm.features.https.program.plan import Certificate
from metalswarm.features.https.program.settings import JOINED
from metalswarm.features.https.status import HttpsStatus, exposed_keys
from metalswarm.features.https.trusted_ranges import relayed_ranges
from metalswarm.host.connection import connect
from metalswarm.parallel import in_parallel
from metalswarm.settings.problems import Problems
from metalswarm.settings.spec import ClusterSpec
from metalswarm.wait import Pending, wait_until


def refuse_relayed_ranges(ctx: Context, cluster: str, root: Path) -> None:
    """Repeat the preview's check of allow lists with the real gateways, which Docker may have chosen otherwise."""
    spec = ctx.fleet.clusters[cluster]
    if spec.https is None:
        return
    services = {
        f"{stack}_{name}": service_labels(service)
        for stack, normal in read_stacks(ctx, cluster, root).normal.items()
        for name, service in (normal.get("services") or {}).items()
        if is_routed(service)
    }
    if problems := [*relayed_ranges(spec.https, services, partial(read_gateways, ctx, spec))]:
        raise PlanRefused(
            f"the Docker stacks of {spec.name} cannot be deployed:\n  " + "\n  ".join(one.text for one in problems),
            next_step="\n    ".join(one.next_step() for one in problems),
        )


def prepare_managers(ctx: Context, cluster: str) -> None:
    """Deliver the user's certificates before any service names their domains, for which a timer would order others."""
    spec = ctx.fleet.clusters[cluster]
    if spec.https is None:
        return
    _await_managers(ctx, spec)
    problems = Problems()
    keys = {own.key: ctx.credentials.secret(own.key) for own in spec.https.certificates}
    own = encode_pairs(read_own_certificates(spec, ctx.folder, keys, problems))
    problems.raise_if_any()
    _on_a_manager(ctx, spec, "has stored your own HTTPS certificates", "own", stdin=own)


def _await_managers(ctx: Context, spec: ClusterSpec) -> None:
    """Wait until the managers have the current settings, which Pulumi applies at the same time as the release."""
    deadlines = ctx.fleet.deadlines

    def are_ready() -> bool | Pending:
        obstacles = in_parallel(partial(_obstacle, ctx), usable_managers(ctx, spec))
        waiting = [f"{host}: {obstacle}" for host, obstacle in obstacles.items() if obstacle]
        return Pending("; ".join(waiting)) if waiting else True

    deadline = ctx.run.deadline(deadlines.packages + deadlines.consul)
    wait_until("the managers are ready for HTTPS", are_ready, deadline=deadline, next_step="run `pulumi up --refresh`")


def _obstacle(ctx: Context, host: str) -> str:
    """Return why a manager is not ready. A dead one does not hold up a release, and gets a warning after it."""
    role = FEATURE.spec(ctx.fleet, host)
    assert role is not None
    if refused := ctx.shared(Unprepared).get(host):
        raise MetalError(f"the release has stopped, because {refused.what}", host=host, next_step=refused.next_step)
    try:
        ssh = connect(ctx, host)
    except HostError:
        return ""
    try:
        settings, joined = ssh.read_all(SETTINGS, f"{HOME}/{JOINED}")
        if settings != render_settings(role, ctx.credentials).encode():
            return "its certificate service is missing or has other settings"
        if joined is None:
            COMMAND.run(ssh, "join")
    except HostError as error:
        return error.brief
    return ""


def provide_certificates(ctx: Context, cluster: str, *, warn: Callable[[str], None]) -> None:
    """Order the certificates that are missing or due. A failed order or revocation is retried."""
    spec = ctx.fleet.clusters[cluster]
    if spec.https is None:
        return
    ctx.run.progress(f"{spec.name}: ordering the HTTPS certificates that are missing or due")
    _on_a_manager(ctx, spec, "has ordered the HTTPS certificates", "renew")
    status = _await_proxies(ctx, spec)
    for line in status.lines():
        ctx.run.progress(line)
    for problem in (*status.problems(), *exposed_keys(ctx, spec)):
        warn(f"{problem.text}\n  next: {problem.cure}")


def encode_pairs(pairs: Iterable[KeyPair]) -> str:
    """Return the input of `metalswarm-https own`."""
    certificates = (
        Certificate(pair.chain, pair.key, list(pair.names), pair.begins.timestamp(), pair.ends.timestamp())
        for pair in pairs
    )
    return json.dumps([*map(asdict, certificates)])


def _on_a_manager(ctx: Context, cluster: ClusterSpec, result: str, verb: str, stdin: str = "") -> None:
    """Use the first manager that works. This update may be restarting the others."""

    def attempt() -> bool | Pending:
        failures = []
        for host in usable_managers(ctx, cluster):
            try:
                COMMAND.run(connect(ctx, host), verb, stdin=stdin, timeout=ctx.fleet.deadlines.job)
                return True
            except HostError as error:
                failures.append(f"{host}: {error.brief}")
        return Pending("; ".join(failures))

    deadline, next_step = ctx.run.deadline(ctx.fleet.deadlines.swarm), read_log(cluster.managers[0])
    wait_until(f"a manager {result}", attempt, deadline=deadline, next_step=next_step)


def _await_proxies(ctx: Context, cluster: ClusterSpec) -> HttpsStatus:
    def served() -> HttpsStatus | Pending:
        status = HttpsStatus(cluster.name, ask_managers(ctx, cluster))
        late = [
            f"{host} has no certificate for {domain.report.domain}"
            for domain in status.domains()
            for host in domain.lagging
        ]
        return Pending("; ".join(late)) if late else status

    deadline, next_step = ctx.run.deadline(ctx.fleet.deadlines.swarm), "run `metalswarm status`, and follow its advice"
    return wait_until("all proxies serve the current certificates", served, deadline=deadline, next_step=next_step)
