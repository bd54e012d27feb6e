"""The user's SSH key, and the names of hosts that were given only by address."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from metalswarm.commands.importers.arguments import read_arguments
from metalswarm.commands.importers.servers import take_servers
from metalswarm.errors import SILENT, HostError, HostFault, InputError
from metalswarm.paths import is_file
from metalswarm.settings.access import Access
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.secrets.ssh_login import has_passphrase
from metalswarm.settings.values.fields import is_name
from metalswarm.ssh.blocked_login import DisabledUser
from metalswarm.ssh.pool import SshPool
from metalswarm.wait import Run

_DEDICATED = "metalswarm"
_PERSONAL = ("id_ed25519", "id_ecdsa", "id_rsa")
_FILES = (_DEDICATED, *_PERSONAL)
_SECONDS = 15
_REFUSED = (HostFault.AUTH, HostFault.SETUP)


@dataclass(frozen=True)
class Key:
    """The text for an SSH profile, and where it is from.

    :ivar host_keys: of the hosts that have accepted it, by address and port.
    """

    source: str
    text: str = field(repr=False)
    host_keys: dict[tuple[str, int], str] = field(default_factory=dict, compare=False)


def user_keys() -> list[Key]:
    """Return the user's keys, the best first. Of those in ssh-agent, only the public part.

    Everyone who can decrypt the stack gets a private key that is stored in it, so personal key files come last.

    :raises InputError: there is none.
    """
    if {"METALSWARM_SSH_DEFAULT", "METALSWARM_SSH_DEFAULT_FILE"} & os.environ.keys():
        return [Key("the environment", Credentials.from_config({}).ssh_key("default"))]
    keys = [*_key_files([_DEDICATED]), *_agent_keys(), *_key_files(_PERSONAL)]
    if not keys:
        raise InputError(
            [f"found no SSH key in ssh-agent, and none without a passphrase in ~/.ssh ({', '.join(_FILES)})"],
            next_step="load your key with `ssh-add`; or create ~/.ssh/metalswarm on this machine with ssh-keygen, "
            "without a passphrase, and copy it to the hosts with ssh-copy-id",
        )
    return keys


def _key_files(names: Sequence[str]) -> list[Key]:
    files = [Path.home() / ".ssh" / name for name in names]
    keys = [Key(str(file), file.read_text(errors="replace")) for file in files if is_file(file)]
    return [key for key in keys if not has_passphrase(key.text.strip())]


def _agent_keys() -> list[Key]:
    if not (os.environ.get("SSH_AUTH_SOCK") and shutil.which("ssh-add")):
        return []
    listed = subprocess.run(["ssh-add", "-L"], capture_output=True, text=True, check=False)
    return [] if listed.returncode else [Key("ssh-agent", listed.stdout)]


def name_hosts(entries: Sequence[str]) -> tuple[list[str], Key | None]:
    """Give entries without a name the host's own, which a swarm node must have in the inventory.

    :returns: all entries, and the key that these hosts accept; None if no host was asked.
    :raises HostError: a host does not answer, or accepts no key.
    """
    servers = take_servers(read_arguments(entries), "HOST").servers
    hosts = {one.place: Access(one.address, one.address, user=one.user) for one in servers if not one.full_name}
    if not hosts:
        return list(entries), None
    key, names = _try_keys(user_keys(), lambda pool: _read_names(hosts, pool))
    return [f"{names[entry]}={entry}" if entry in names else entry for entry in entries], key


def choose_key(running: Sequence[Access]) -> Key:
    """Return the user's only key, or the first one that all these hosts accept.

    :raises HostError: a host does not answer, or accepts no key.
    """

    def log_in(pool: SshPool) -> None:
        for access in running:
            pool.connect(replace(access, key="default"), deadline=Run().deadline(_SECONDS), auth_grace=0)

    keys = user_keys()
    return keys[0] if len(keys) == 1 else _try_keys(keys, log_in)[0]


def _try_keys[T](keys: Sequence[Key], use: Callable[[SshPool], T], refused: Sequence[Key] = ()) -> tuple[Key, T]:
    try:
        with SshPool(Credentials.from_config({"metalswarm:ssh-default": keys[0].text})) as pool:
            result = use(pool)
            return replace(keys[0], host_keys=pool.host_keys()), result
    except HostError as error:
        tried = [*refused, keys[0]]
        if len(keys) > 1 and error.fault in _REFUSED:
            return _try_keys(keys[1:], use, tried)
        if error.fault is HostFault.AUTH:
            error.what = "the host refuses the SSH login"
            error.tried = tuple(f"the key from {key.source}" for key in tried)
            error.next_step = "correct the user in USER@ADDRESS, or load a key that all hosts accept with `ssh-add`"
        elif error.fault in SILENT:
            error.next_step = "check the address. Give a server that is off as NAME=ADDRESS,bmc=ADDRESS"
        raise


def _read_names(hosts: dict[str, Access], pool: SshPool) -> dict[str, str]:
    names: dict[str, str] = {}
    for entry, access in hosts.items():
        ssh = pool.connect(access, deadline=Run().deadline(_SECONDS), auth_grace=0)
        try:
            name = ssh.run(["uname", "-n"]).stdout.strip().partition(".")[0]
        except DisabledUser as error:
            error.next_step = f"run the same command with `{error.other}@{entry.partition('@')[2]}` instead of {entry}"
            raise
        if not is_name(name) or name in ("localhost", *names.values()):
            rename = f"{'' if access.user == 'root' else 'sudo '}hostnamectl set-hostname"
            new = re.sub("[.:]+", "-", f"host-{access.address}")
            raise InputError(
                [f"HOST = {entry}: has the host name {name!r}; allowed: a unique name of a-z, 0-9 and hyphens"],
                next_step=f"`ssh {access.user}@{access.address} {rename} {new}`",
            )
        names[entry] = name
    return names
