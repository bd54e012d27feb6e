"""Keys with which a profile logs in: its own private key, or those of the user's agent that the profile lists."""

import contextlib
import copy
from collections.abc import AsyncIterator, Sequence
from functools import cache

import asyncssh
from asyncssh.public_key import SSHOpenSSHCertificate, decode_ssh_certificate

from metalswarm.errors import SettingsError
from metalswarm.settings.secrets.credentials import correction
from metalswarm.settings.secrets.ssh_login import AUTHORITY, SshLogin

_CERTIFICATE = "-cert-v01@openssh.com"


@cache
def private_key(login: SshLogin) -> asyncssh.SSHKey:
    """Return the private key of a profile that does not use the agent.

    :raises SettingsError: the key is damaged, or the passphrase is wrong.
    """
    try:
        return asyncssh.import_private_key(login.private, login.passphrase or None)
    except (asyncssh.KeyImportError, asyncssh.KeyEncryptionError) as error:
        name = f"metalswarm:{'passphrase' if login.passphrase else 'ssh'}-{login.profile}"
        raise SettingsError([f"{name}: the SSH key cannot be read: {error}"], next_step=correction(name)) from None


def certificates(login: SshLogin) -> list[str]:
    """Return the lines of a profile that are certificates."""
    return [line for line in login.lines if line.split()[0].endswith(_CERTIFICATE)]


def authorized_keys(login: SshLogin) -> list[str]:
    """Return the lines of authorized_keys that let a profile log in. A certificate stands for its key.

    :raises SettingsError: a key is damaged.
    """
    keys = [] if login.uses_agent else [private_key(login)]
    try:
        if login.uses_agent and "OPENSSH" in login.private:
            # This format has the public key outside of its encryption.
            keys.append(asyncssh.import_public_key(login.private))
        keys += [asyncssh.import_certificate(line).key for line in certificates(login)]
        others = [line for line in login.lines if line not in certificates(login)]
        for line in others:
            asyncssh.import_public_key(line.removeprefix(AUTHORITY))
    except asyncssh.KeyImportError as error:
        name = f"metalswarm:ssh-{login.profile}"
        raise SettingsError([f"{name}: a public key cannot be read: {error}"], next_step=correction(name)) from None
    return list(dict.fromkeys([*(key.export_public_key().decode().strip() for key in keys), *others]))


def signing_keys(login: SshLogin) -> list[str]:
    """Return the public keys of the CAs that have signed the profile's certificates."""
    signed = (
        one for one in map(asyncssh.import_certificate, certificates(login)) if isinstance(one, SSHOpenSSHCertificate)
    )
    return [one.signing_key.export_public_key().decode().strip() for one in signed]


class _Agent(asyncssh.SSHAgentClient):
    """Notes a refusal to sign, which asyncssh reports as a login that the server refused."""

    refused = False

    async def sign(self, key_blob: bytes, data: bytes, flags: int = 0) -> bytes:
        try:
            return await super().sign(key_blob, data, flags)
        except ValueError:
            self.refused = True
            raise


@contextlib.asynccontextmanager
async def client_keys(login: SshLogin) -> AsyncIterator[Sequence[asyncssh.SSHKeyPair]]:
    """Yield the keys to offer, certificates first. They can sign until the block ends.

    :raises SettingsError: the profile cannot be read, or the agent has none of its keys or refuses to sign.
    """
    allowed = authorized_keys(login)
    if not login.uses_agent:
        yield _with_certificates(login, asyncssh.load_keypairs([private_key(login)]))
        return
    async with _Agent(login.agent) as agent:
        pairs: Sequence[asyncssh.SSHKeyPair] = []
        seen = "SSH_AUTH_SOCK is not set"
        if login.agent:
            try:
                loaded = await agent.get_keys()
                pairs, seen = (
                    [pair for pair in loaded if _is_allowed(pair, allowed)],
                    "the agent holds none of this profile's keys",
                )
            except OSError, ValueError:
                seen = "the agent at SSH_AUTH_SOCK does not answer"
        if not pairs:
            passphrase = f"; or {correction(f'metalswarm:passphrase-{login.profile}')}" if login.private else ""
            raise SettingsError(
                [f"metalswarm:ssh-{login.profile}: needs ssh-agent, but {seen}"],
                next_step=f"start ssh-agent if none runs, and load the key with ssh-add{passphrase}",
            )
        try:
            yield _with_certificates(login, sorted(pairs, key=lambda pair: not _is_certificate(pair)))
        except asyncssh.DisconnectError:
            if not agent.refused:
                raise
            raise SettingsError(
                [f"metalswarm:ssh-{login.profile}: ssh-agent refused to sign with a key that the host accepts"],
                next_step="run the same command again, and confirm each request of ssh-agent or of your security key. "
                "If none appears, load the key again with ssh-add, without the options -c and -h",
            ) from None


def _is_certificate(pair: asyncssh.SSHKeyPair) -> bool:
    return pair.get_algorithm().endswith(_CERTIFICATE)


def _is_allowed(pair: asyncssh.SSHKeyPair, lines: Sequence[str]) -> bool:
    """Return True if a host with these authorized keys may accept a key of the agent."""
    data = {line: asyncssh.import_public_key(line.removeprefix(AUTHORITY)).public_data for line in lines}
    authorities = {key for line, key in data.items() if line.startswith(AUTHORITY)}
    keys = {key for line, key in data.items() if not line.startswith(AUTHORITY)}
    if not _is_certificate(pair):
        return pair.public_data in keys
    certificate = decode_ssh_certificate(pair.public_data)
    assert isinstance(certificate, SSHOpenSSHCertificate)
    return certificate.key.public_data in keys or certificate.signing_key.public_data in authorities


def _with_certificates(login: SshLogin, pairs: Sequence[asyncssh.SSHKeyPair]) -> list[asyncssh.SSHKeyPair]:
    certified = []
    for certificate in map(asyncssh.import_certificate, certificates(login)):
        for pair in (pair for pair in pairs if pair.public_data == certificate.key.public_data):
            certified.append(copy.copy(pair))
            certified[-1].set_certificate(certificate)
    return [*certified, *pairs]
