"""Secrets and logins that the Docker stacks of a cluster need."""

from collections.abc import Mapping

from metalswarm.compose.consul import AUTHORITIES, TOKEN, TRUSTED_KEY, value_key
from metalswarm.compose.digest import digest_with
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.seeds import rotation_number, split_number
from metalswarm.settings.spec import ClusterSpec


def read_values(cluster: ClusterSpec, credentials: Credentials) -> dict[str, str]:
    """Return the value of each secret by its profile, and those for the stacks that use Consul.

    :raises SettingsError: with all that are missing.
    """
    credentials.check(f"secret-{profile}" for profile in sorted(cluster.secrets))
    values = {profile: credentials.secret(profile) for profile in sorted(cluster.secrets)}
    return values | _consul_values(cluster, credentials) if cluster.stacks_with_consul else values


def _consul_values(cluster: ClusterSpec, credentials: Credentials) -> dict[str, str]:
    """Derive the tokens and CAs. Services trust the next CA already, also that of a seed which is only stored yet."""
    # Imported here, because other previews need not load the cryptography package.
    from metalswarm.pki.authority import Authority
    from metalswarm.pki.secrets import ClusterSecrets

    seeds, present = credentials.seeds(), cluster.identity.ca
    number, seed = split_number(present)
    trusted = [present, present + 1, *([rotation_number(number, seed + 1)] if seed < len(seeds) else [])]
    authorities = "".join(Authority.of(seeds, cluster.id, rotation).certificate for rotation in trusted)
    secrets = ClusterSecrets.derive(seeds, cluster.id, cluster.identity)
    values = {TRUSTED_KEY: " ".join(map(str, trusted))}
    for stack in cluster.stacks_with_consul:
        values |= {value_key(stack, TOKEN): secrets.stack_token(stack), value_key(stack, AUTHORITIES): authorities}
    return values


def digest_logins(registries: Mapping[str, str], credentials: Credentials) -> str:
    """Return a text that differs for other logins. Empty without a registry.

    :param registries: profile of the login of each registry.
    :raises SettingsError: with all that are missing.
    """
    if not registries:
        return ""
    credentials.check(f"registry-{profile}" for profile in sorted(set(registries.values())))
    logins = {registry: credentials.registry(profile) for registry, profile in registries.items()}
    return digest_with(credentials.seed(), ["metalswarm/logins", logins])
