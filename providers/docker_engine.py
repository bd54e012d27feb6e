"""DockerEngine: a Docker Engine with a fixed version and mutual TLS on one ready host."""

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pulumi
from pulumi.dynamic import DiffResult, Resource

from metalswarm.docker.spec import ACCEPTS_HOSTS, EngineSpec, moved_data
from metalswarm.docker.store import hidden_images, store_left_by
from metalswarm.errors import PlanRefused
from metalswarm.paths import path_exists
from metalswarm.pki.renewal import ENGINE_RENEW_DAYS, is_due
from metalswarm.providers.features import FeatureResource
from metalswarm.providers.properties import pinned_access, spec_of
from metalswarm.runtime.provider.process import process


class DockerEngineProvider(FeatureResource):
    inputs = EngineSpec
    starts_with_host = True
    # Another authority means another cluster. The node must leave the old cluster before its engine stops.
    replaces = ("parent_id", "authority")
    disruptive = frozenset(
        {"access", "ca", "daemon", "edited", "lost_rules", "package", "refuses_hosts", "renewal_due", "version"}
        | {"fixes", "floating", "reconfigured"}
    )

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['parent_id']}/docker/{props['authority'] or '-'}"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.cluster.rollout_state.trials import Layer
        from metalswarm.docker.engine import ensure_engine
        from metalswarm.rollout.rolling import rolling

        ctx, spec = process.ctx(str(props["owner"])), spec_of(EngineSpec, props)
        with rolling(ctx, spec.host, spec.access, Layer.ENGINE) as disrupt:
            spec = replace(spec, known=bool(before.get("engine_version")), installs_fixes=bool(before.get("fixes")))
            report = ensure_engine(ctx, spec, disrupt=disrupt)
        process.data(str(props["owner"])).reconfigured(spec.host).unlink(missing_ok=True)
        self.change_features(before, props)
        return {
            "engine_version": report.version,
            "endpoint": report.endpoint,
            "certificate": report.certificate,
            "not_after": report.not_after,
            "running": True,
            "renewal_due": False,
            "refuses_hosts": True,
        }

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.docker.config import observe_engine

        seen = observe_engine(process.ctx(str(props["owner"])), pinned_access(props))
        live: dict[str, Any] = {"running": seen.active, "renewal_due": seen.renewal_due(datetime.now(UTC))}
        if seen.version:
            live["engine_version"] = seen.version
        if seen.not_after:
            live["not_after"] = seen.not_after
        if seen.fixes_unknown:
            process.warn(f"{props['host']}: pending fixes of Docker's packages are unknown: {seen.fixes_unknown}")
        elif seen.fixes or "fixes" in props:
            live["fixes"] = dict(seen.fixes)
        if seen.drained:
            live["drained"] = True
        for name in ("lost_rules", "edited", "no_forwarding", "runtime_exposed", "reconfigured"):
            if getattr(seen, name) or name in props:
                live[name] = getattr(seen, name)
        live["refuses_hosts"] = not seen.accepts_hosts
        return live | super().refresh(props)

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        seen, spec = self._full(olds), self._full(news)
        if spec.get("hold") and _accepts_hosts(seen, spec):
            line = f"{spec['host']}: until its hold ends, Docker Engine {ACCEPTS_HOSTS}"
            process.say_once(line, line)
        return super().diff(id_, olds, news)

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        stopped = ("running",) if olds.get("running") is False else ()
        # The stored `not_after` is checked too, so that an `up` without a refresh renews the certificate in time.
        due = olds.get("renewal_due") or is_due(olds.get("not_after"), datetime.now(UTC), days=ENGINE_RENEW_DAYS)
        renewal = ("renewal_due",) if due and not news.get("keep") else ()
        undone = tuple(name for name in ("drained", "no_forwarding") if olds.get(name))
        changed = tuple(
            name
            for name in ("lost_rules", "edited", "runtime_exposed", "fixes")
            if olds.get(name) and not news.get("keep")
        )
        closes = ("refuses_hosts",) if _accepts_hosts(olds, news) else ()
        mark = process.data(str(news["owner"])).reconfigured(str(news["host"]))
        ahead = ("reconfigured",) if olds.get("reconfigured") or path_exists(mark) else ()
        return (*stopped, *undone, *renewal, *changed, *closes, *ahead, *super().drift(olds, news))

    def foresee(self, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        ours = "engine_version" in olds and not (olds.get("keep") or news.get("keep"))
        if not ours or olds["parent_id"] != news["parent_id"]:
            return {}
        old, new, version = olds.get("daemon") or {}, news.get("daemon") or {}, str(olds["engine_version"])
        if moved := moved_data(old, new):
            keys = " and ".join(moved)
            raise PlanRefused(
                f"{news['host']}: its containers, volumes and swarm membership would stay in the old directory, "
                f"because {keys} changes",
                next_step=f"restore {keys} in `docker.daemon` or in the tuning profile; or increase the "
                "`generation` of the host, which installs it anew and erases its disks",
            )
        if store := store_left_by(old, new, version):
            raise hidden_images(news["host"], store)
        return {}

    def delete_remote(self, props: dict[str, Any]) -> None:
        from metalswarm.docker.engine import remove_engine

        if process.is_lost(str(props["owner"]), str(props["host"])):
            process.warn(f"{props['host']}: declared lost, so its Docker Engine is not removed")
            return
        super().delete_remote(props)
        remove_engine(process.ctx(str(props["owner"])), spec_of(EngineSpec, props))


def _accepts_hosts(olds: dict[str, Any], news: dict[str, Any]) -> bool:
    """Return True for a managed engine that is not known to refuse hosts."""
    return "engine_version" in olds and not (olds.get("refuses_hosts") or news.get("keep"))


class DockerEngine(Resource, module="metalswarm", name="DockerEngine"):
    """Outputs: `engine_version`, `endpoint`, `certificate` (fingerprint), `not_after`, `running`, `renewal_due`."""

    engine_version: pulumi.Output[str]
    endpoint: pulumi.Output[str]
    certificate: pulumi.Output[str]
    not_after: pulumi.Output[str]
    running: pulumi.Output[bool]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        computed = dict.fromkeys(("engine_version", "endpoint", "certificate", "not_after", "running", "renewal_due"))
        super().__init__(DockerEngineProvider(), name, {**props, **computed}, opts)
