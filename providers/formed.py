"""Barriers: other resources depend on one of these instead of on every host of a control plane."""

from typing import Any

import pulumi
from pulumi.dynamic import DiffResult, Resource

from metalswarm.cluster.diff import plain
from metalswarm.errors import PlanRefused
from metalswarm.local.manual import manual
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from metalswarm.settings.secrets.seeds import rotation_number, seed_name, split_number

_OLD_CA = "old_ca"


class _Formed(HostResource):
    layer = ""

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}/{self.layer}"

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Do nothing: a barrier only observes."""


class ConsulFormedProvider(_Formed):
    layer = "consul"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.consul.formed import wait_formed
        from metalswarm.pki.authority import Authority

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        wait_formed(ctx, cluster)
        rotation = ctx.fleet.clusters[cluster].identity.ca
        numbers = [*(rotation_number(1, one) for one in range(1, ctx.fleet.seed_number)), rotation]
        *earlier, authority = (Authority.of(ctx.credentials.seeds(), cluster, one).fingerprint for one in numbers)
        return {"rotation": rotation, "authority": authority, **({"earlier": earlier} if earlier else {})}

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        self._refuse_other_seed(plain(olds))
        return super().diff(id_, olds, news)

    def _refuse_other_seed(self, seen: dict[str, Any]) -> None:
        """Refuse another seed for an existing cluster.

        This run may need no certificates, but the next one could break the cluster.
        """
        if "authority" not in seen:
            return
        cluster = str(seen["cluster"])
        known = {rotation_number(1, at): one for at, one in enumerate(seen.get("earlier", ()), 1)}
        for rotation, fingerprint in {**known, int(seen["rotation"]): seen["authority"]}.items():
            found, number = process.authority(cluster, rotation), split_number(rotation)[1]
            if found is not None and found.fingerprint != fingerprint:
                key = f"metalswarm:{seed_name(number)}"
                raise PlanRefused(
                    f"{key} is not the seed that cluster {cluster} was {'rotated to' if number > 1 else 'formed with'}",
                    tried=["compared the CA certificate derived from it with the one in the stack's state"],
                    next_step=f"set the original seed with `pulumi config set --secret {key}`. "
                    f"To use a new seed, follow {manual('security/rotate-secrets.md')}",
                )


class SwarmFormedProvider(_Formed):
    layer = "swarm"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.swarm.membership.gates import wait_formed
        from metalswarm.swarm.network.ingress import ensure_ingress
        from metalswarm.swarm.supervision.maintain import rotate_swarm

        ctx, cluster = process.ctx(str(props["owner"])), str(props["cluster"])
        wait_formed(ctx, cluster)
        if props.get("mtu") or before.get("mtu"):
            ensure_ingress(ctx, cluster, int(props.get("mtu") or 0) or None)
        raised = props.get("rotation") or {}
        if raised:
            left = rotate_swarm(ctx, cluster, join=int(raised.get("join", 1)), ca=int(raised.get("swarm", 1)))
            if left:
                process.warn(f"{cluster}: {left}")
        return {}

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.swarm.supervision.maintain import has_old_authority

        ctx, wanted = process.ctx(str(props["owner"])), int((props.get("rotation") or {}).get("swarm", 1))
        is_old = wanted > 1 and has_old_authority(ctx, str(props["cluster"]), wanted)
        return {_OLD_CA: is_old} if is_old or _OLD_CA in props else {}

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        if not olds.get(_OLD_CA):
            return ()
        process.preview.note_line(
            f"{news['cluster']}: the swarm gets a new CA, because a restore has revived its old one"
        )
        return (_OLD_CA,)


class RingFormedProvider(_Formed):
    layer = "ring"

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.stackengine.ring import wait_formed

        wait_formed(process.ctx(str(props["owner"])), str(props["cluster"]))
        return {}


class ConsulFormed(Resource, module="metalswarm", name="ConsulFormed"):
    """A barrier that is created when all wanted Consul servers vote and one leads."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(ConsulFormedProvider(), name, dict(props), opts)


class SwarmFormed(Resource, module="metalswarm", name="SwarmFormed"):
    """A barrier that is created when all wanted managers are ready and reachable. It also rotates the swarm's CA and
    tokens, and sets the MTU of the ingress network.
    """

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(SwarmFormedProvider(), name, dict(props), opts)


class RingFormed(Resource, module="metalswarm", name="RingFormed"):
    """A barrier that is created when all wanted container managers are connected."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(RingFormedProvider(), name, dict(props), opts)
