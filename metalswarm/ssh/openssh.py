"""OpenSSH's client with the login of a stack, for terminals and for commands whose output appears while they run."""

import asyncio
import base64
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import asyncssh

from metalswarm.errors import SettingsError
from metalswarm.settings.access import Access, Jump
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.ssh_login import SshLogin
from metalswarm.ssh.keys import client_keys, private_key

# Standard input ends with this process, however it ends. Then the agent ends too.
_AGENT = 'ssh-agent -s -D & read -r _; kill "$!"'
_COMMON = """\
Host *
  BatchMode yes
  ExitOnForwardFailure yes
  IdentitiesOnly yes
  LogLevel ERROR
  ServerAliveInterval 5
  GlobalKnownHostsFile /dev/null
  StrictHostKeyChecking yes
"""


@contextmanager
def openssh(access: Access, credentials: Credentials, host_key: str) -> Iterator[list[str]]:
    """Prepare OpenSSH's client for one host, and return its command line without a remote command.

    Private keys are only in an agent. The agent ends with the block.

    :param host_key: the only accepted key of the host, as `type base64`.
    :raises SettingsError: OpenSSH is not installed, or a key has no secret.
    """
    if missing := [name for name in ("ssh", "ssh-add", "ssh-agent") if shutil.which(name) is None]:
        raise SettingsError(
            [f"PATH: contains no {', '.join(missing)}; allowed: a directory with OpenSSH's client"],
            next_step="install the package openssh-client (Debian, Ubuntu) or openssh-clients (RHEL) on this computer",
        )
    logins: dict[str, tuple[Access | Jump, str]] = {"host": (access, host_key)}
    if access.jump:
        logins["jump"] = (access.jump, access.jump.host_key)
    profiles = {alias: credentials.ssh_login(login.key) for alias, (login, _) in logins.items()}
    own = {
        each.profile: private_key(each).export_private_key().decode()
        for each in profiles.values()
        if not each.uses_agent
    }
    with tempfile.TemporaryDirectory(prefix="metalswarm-") as name, _agent(own) as agent:
        folder = Path(name)
        (folder / "known_hosts").write_text("".join(f"{alias} {key}\n" for alias, (_, key) in logins.items()))
        hosts = [
            _entry(alias, login) + _identities(profiles[alias], folder / alias, agent)
            for alias, (login, _) in logins.items()
        ]
        if access.jump:
            hosts[0] += "  ProxyJump jump\n"
        (folder / "config").write_text("".join([*hosts, _COMMON, f'  UserKnownHostsFile "{folder / "known_hosts"}"\n']))
        yield ["ssh", "-F", str(folder / "config"), "host"]


def _entry(alias: str, login: Access | Jump) -> str:
    address = login.login_address if isinstance(login, Access) else login.address
    return f"Host {alias}\n  HostName {address}\n  HostKeyAlias {alias}\n  Port {login.port}\n  User {login.user}\n"


def _identities(login: SshLogin, stem: Path, agent: str) -> str:
    """Write the public keys and certificates to offer, and return their options. OpenSSH finds them in the agent.

    :param agent: socket of the agent with the stack's own private keys.
    """

    async def offered() -> list[asyncssh.SSHKeyPair]:
        async with client_keys(login) as pairs:
            return list(pairs)

    options = f'  IdentityAgent "{login.agent if login.uses_agent else agent}"\n'
    for number, pair in enumerate(asyncio.run(offered())):
        line = f"{pair.get_algorithm()} {base64.b64encode(pair.public_data).decode()}\n"
        files = {"IdentityFile": line}
        if "-cert-" in pair.get_algorithm():
            # OpenSSH signs with the key of a certificate, which it must know by itself.
            key = asyncssh.import_certificate(line).key.export_public_key().decode()
            files = {"CertificateFile": line, "IdentityFile": key}
        for option, content in files.items():
            path = stem.with_name(f"{stem.name}-{number}-{option}.pub")
            path.write_text(content)
            options += f'  {option} "{path}"\n'
    return options


@contextmanager
def _agent(keys: Mapping[str, str]) -> Iterator[str]:
    """Run an SSH agent with private keys, and return the path of its socket."""
    with subprocess.Popen(
        ["sh", "-c", _AGENT],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        # Ctrl-C in the terminal must not end the agent before the client.
        start_new_session=True,
    ) as agent:
        assert agent.stdout
        answer = agent.stdout.readline()
        found = re.match(r"SSH_AUTH_SOCK=([^;]+);", answer)
        if found is None:
            raise SettingsError(
                [f"ssh-agent: does not start: {answer.strip() or 'no output'}"],
                next_step="`ssh-agent -s -D` shows its error",
            )
        for key in keys.values():
            subprocess.run(["ssh-add", "-q", "-"], input=key, env={"SSH_AUTH_SOCK": found[1]}, text=True, check=True)
        yield found[1]
