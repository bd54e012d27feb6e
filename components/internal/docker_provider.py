"""Provider of `pulumi_docker` for a cluster, for resources of your own."""

from collections.abc import Callable
from datetime import UTC, datetime

import pulumi

# Few programs need these, and the plugin takes half a second to import.
lazy from pulumi_docker import Provider

from metalswarm.components.internal.secrecy import kept_secret, stack_file_secrecy
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.settings.secrets.seeds import seed_name
from metalswarm.settings.spec import ClusterSpec, Fleet
lazy from metalswarm.docker.access import ApiAccess, api_access


def docker_access(cluster: ClusterSpec, fleet: Fleet, formed: pulumi.CustomResource) -> pulumi.Output[ApiAccess]:
    """Return address and client certificate of a cluster's Docker API.

    :param formed: the plugin asks a manager when it gets the address, so it gets none before this exists.
    :raises SettingsError: no manager offers the Docker API, or the seed is missing.
    """
    given = {name: pulumi.Config("metalswarm").get(name) for name in map(seed_name, range(1, fleet.seed_number + 1))}
    credentials = Credentials.from_config({f"metalswarm:{name}": value for name, value in given.items() if value})
    access = api_access(fleet, cluster, credentials.seeds(), now=datetime.now(UTC))
    return formed.id.apply(lambda _: access)


def docker_provider(
    name: str,
    access: pulumi.Output[ApiAccess],
    opts: pulumi.ResourceOptions,
    secrecy: Callable[[], Secrecy] = stack_file_secrecy,
) -> Provider:
    """Register the provider. The state holds the certificate encrypted.

    :param secrecy: returns the secrets among the settings, once `access` has a value.
    """

    def secret(read: Callable[[ApiAccess], str]) -> pulumi.Output[str]:
        return pulumi.Output.secret(access.apply(read))

    return Provider(
        name,
        host=access.apply(lambda one: kept_secret(secrecy(), one.host)),
        ca_material=secret(lambda one: one.authorities),
        cert_material=secret(lambda one: one.certificate),
        key_material=secret(lambda one: one.key),
        opts=opts,
    )
