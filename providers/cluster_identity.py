"""ClusterIdentity: the UUID and CA certificate of a cluster, derived from the stack's seed. It stores no secret."""

from typing import Any

import pulumi
from pulumi.dynamic import CheckFailure, Resource

from metalswarm.consul.plan import lowered, raised
from metalswarm.providers.resource import HostResource
from metalswarm.runtime.provider.process import process
from metalswarm.settings.secrets.seeds import split_number
from metalswarm.settings.sections.swarm import Identity


class ClusterIdentityProvider(HostResource):
    replaces = ()

    def identity(self, props: dict[str, Any]) -> str:
        return f"{props['owner']}/{props['cluster']}"

    def validate(self, olds: dict[str, Any], news: dict[str, Any]) -> list[CheckFailure]:
        old, new = olds.get("identity", news["identity"]), news["identity"]
        for line in raised(old, new):
            process.session.progress(f"{news['cluster']}: {line}")
        return [
            CheckFailure(
                "identity",
                f"{news['cluster']}: identity.{kind} = {split_number(new.get(kind, 1))[0]}: revoked keys would become "
                f"valid again; allowed: {split_number(old[kind])[0]} or more",
            )
            for kind in lowered(old, new)
        ]

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.pki.authority import Authority
        from metalswarm.pki.secrets import ClusterSecrets

        ctx = process.ctx(str(props["owner"]))
        seed = ctx.credentials.seeds()
        cluster, rotation = str(props["cluster"]), Identity(**props["identity"])
        if before.get("certificate") and Identity(**before.get("identity", {})).ca != rotation.ca:
            name = ctx.fleet.clusters[cluster].name if cluster in ctx.fleet.clusters else cluster
            process.warn(
                f"{name}: Docker contexts and client certificates of the old CA stop working\n"
                f"  next: after this update, everyone who has one runs `metalswarm context {name}` again"
            )
        return {
            "uuid": str(ClusterSecrets.derive(seed, cluster, rotation).uuid),
            "certificate": Authority.of(seed, cluster, rotation.ca).certificate,
        }

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        # ConsulFormed refuses another seed once the cluster exists. Before that, a new seed is allowed.
        found = process.authority(str(olds["cluster"]), Identity(**olds["identity"]).ca)
        return ("certificate",) if found is not None and found.certificate != olds.get("certificate") else ()

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Do nothing: the identity exists only in the seed."""


class ClusterIdentity(Resource, module="metalswarm", name="ClusterIdentity"):
    """Outputs: `uuid`, `certificate` (CA certificate of the cluster, PEM)."""

    uuid: pulumi.Output[str]
    certificate: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(ClusterIdentityProvider(), name, {**props, "uuid": None, "certificate": None}, opts)
