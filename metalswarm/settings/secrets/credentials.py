"""Secrets by profile, from the stack's secret configuration or the environment. They are read only when needed."""

import base64
import binascii
import json
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NoReturn

from metalswarm.errors import SettingsError
from metalswarm.masking import keep_secrets
from metalswarm.paths import is_file
from metalswarm.settings.secrets.seeds import seed_name, store_seed
from metalswarm.settings.secrets.ssh_login import SshLogin, has_passphrase
from metalswarm.settings.spec import Fleet

SEED_BYTES = 32

_PROJECT = "metalswarm"
_AGENT = "SSH_AUTH_SOCK"

# Commands that set a secret by standard input or prompt, so that it does not enter the shell's history, and a remark.
_COMMANDS = {
    "bmc": ("pulumi config set --secret metalswarm:bmc-{profile}", "asks for user:password"),
    "ssh": ("pulumi config set --secret metalswarm:ssh-{profile} < {key}", "or its .pub file, to use ssh-agent"),
    "passphrase": ("pulumi config set --secret metalswarm:passphrase-{profile}", "asks for it"),
    "manager": ("pulumi config set --secret metalswarm:manager-{profile}", "asks for the key"),
    "hook": ("pulumi config set --secret metalswarm:hook-{profile}", "asks for it"),
    "secret": ("pulumi config set --secret metalswarm:secret-{profile}", "asks for it; add < FILE to read a file"),
    "registry": ("pulumi config set --secret metalswarm:registry-{profile}", "asks for user:password"),
    "seed": ("openssl rand -base64 32 | pulumi config set --secret metalswarm:{secret}", "only once, keep a copy"),
}
_SSH_KEY = "~/.ssh/id_ed25519"
_USUAL_KEYS = (_SSH_KEY, "~/.ssh/id_ecdsa", "~/.ssh/id_rsa")
_OWN_KEY = "~/.ssh/metalswarm"


def secret_names(fleet: Fleet, *, contacted: bool = False) -> tuple[str, ...]:
    """Return the configuration keys of all secrets of a stack, without the project's name.

    :param contacted: leave out those of hosts on hold.
    """
    hosts = [host for host in fleet.hosts.values() if not (contacted and host.hold)]
    clusters = fleet.clusters.values()
    names = {f"bmc-{host.bmc.credentials}" for host in hosts if host.bmc}
    names |= {f"ssh-{login.key}" for host in hosts for login in (host.access, host.access.jump) if login}
    names |= {f"ssh-{host.bmc.jump.key}" for host in hosts if host.bmc and host.bmc.jump}
    names |= {f"manager-{each.manager.key}" for each in clusters if each.manager.driver.on_hosts}
    names |= {f"hook-{hook.stdin}" for host in hosts for hook in host.hooks.values() if hook.stdin}
    names |= {f"secret-{profile}" for profile in _secret_profiles(fleet)}
    names |= {f"registry-{profile}" for profile in fleet.registries.values() if clusters}
    return (*map(seed_name, range(1, fleet.seed_number + 1)), *sorted(names))


def _secret_profiles(fleet: Fleet) -> Iterable[str]:
    """Yield the secrets of services, volume backups and notifications."""
    for cluster in fleet.clusters.values():
        yield from cluster.secrets
        if cluster.backup.volumes and cluster.backup.volumes.credentials:
            yield cluster.backup.volumes.credentials
    for host in fleet.hosts.values():
        notify = host.features.get("notify", {})
        yield from (notify[key] for key in ("webhook", "heartbeat") if key in notify)


def setup_commands(stack: str, secrets: Iterable[str], *, key: str = _SSH_KEY) -> list[str]:
    """Return the shell commands that create a stack and store its secrets.

    :param secrets: as in :func:`secret_names`.
    :param key: path of the private SSH key, quoted for the shell.
    """
    return [f"pulumi stack init {stack}", *(" # ".join(_command(name, key)) for name in secrets)]


def _command(secret: str, key: str = _SSH_KEY) -> tuple[str, str]:
    """Return the command that stores a secret, and a remark."""
    kind, _, profile = secret.partition("-")
    command, remark = _COMMANDS[kind]
    return command.format(secret=secret, profile=profile, key=key), remark


@dataclass(frozen=True)
class BmcLogin:
    user: str
    password: str = field(repr=False)


class Credentials:
    """The secrets of a stack. They are never printed or pickled."""

    __slots__ = ("_config", "_env")

    def __init__(self, config: Mapping[str, str], env: Mapping[str, str]) -> None:
        self._config = config
        self._env = env

    @classmethod
    def from_config(
        cls, config: Mapping[str, str], env: Mapping[str, str] = os.environ, project: str = ""
    ) -> Credentials:
        """Select the project's keys from a stack's configuration and an environment.

        :param config: configuration as in a dynamic provider's `configure`: `metalswarm:bmc-default` -> value.
        :param env: variables `METALSWARM_BMC_<PROFILE>`, `_SSH_<PROFILE>`, `_MANAGER_<PROFILE>`, `_HOOK_<PROFILE>`,
            `_SECRET_<PROFILE>`, `_REGISTRY_<PROFILE>`, `_PASSPHRASE_<PROFILE>` and `_SEED`.
            With `_FILE` appended, each names a file that holds
            the value.
        :param project: the keys of this Pulumi project are kept too, because a program can name one as the key of
            StackEngine; default: the project of the current directory.
        """
        if not project and any(not key.startswith(f"{_PROJECT}:") for key in config):
            project = _nearest_project()
        for source, text in (*config.items(), *env.items()):
            if source.startswith((f"{_PROJECT}:", f"{_PROJECT.upper()}_")) and not source.endswith("_FILE"):
                _keep_secret(source, text)
        return cls(
            {key: value for key, value in config.items() if key.startswith((f"{_PROJECT}:", f"{project}:"))},
            {key: value for key, value in env.items() if key.startswith(f"{_PROJECT.upper()}_") or key == _AGENT},
        )

    def check(self, names: Iterable[str]) -> None:
        """Read secrets, so that a missing one is known before any host is changed.

        :param names: as in :func:`secret_names`.
        :raises SettingsError: with all that are missing or malformed.
        """
        read: dict[str, Callable[[str], object]] = {
            "bmc": self.bmc,
            "ssh": self.ssh_key,
            "manager": self.manager_key,
            "hook": self.hook_input,
            "registry": self.registry,
        }
        found: list[SettingsError] = []
        for name in names:
            kind, _, profile = name.partition("-")
            try:
                self.seed(int(profile or 1)) if kind == "seed" else read.get(kind, self.secret)(profile)
            except SettingsError as error:
                found.append(error)
        if found:
            steps = dict.fromkeys(error.next_step for error in found)
            raise SettingsError([line for error in found for line in error.problems], next_step=",\n    ".join(steps))

    def absent(self, names: Iterable[str]) -> list[str]:
        """Return the configuration keys of the secrets that are not set, without reading any.

        :param names: as in :func:`secret_names`.
        """
        return [f"{_PROJECT}:{name}" for name in names if not self._has(name, None)]

    def bmc(self, profile: str) -> BmcLogin:
        """Return user and password of a BMC profile.

        :raises SettingsError: missing, or neither `user:password` nor `{"user": ..., "password": ...}`.
        """
        problem = 'is not a BMC login; allowed: user:password, or {"user": ..., "password": ...}'
        return BmcLogin(*self._find_login("bmc", profile, problem))

    def ssh_key(self, profile: str) -> str:
        """Return the text of an SSH profile with a final newline; see :class:`SshLogin`.

        :raises SettingsError: missing, or neither a private key nor public keys.
        """
        text, source = self._find("ssh", profile)
        if SshLogin.parse(text) is None:
            allowed = "a private key file, or public keys as in authorized_keys; certificates may follow"
            _refuse(source, f"is not an SSH key; allowed: {allowed}")
        return text.strip() + "\n"

    def ssh_login(self, profile: str) -> SshLogin:
        """Return the keys of an SSH profile, with its passphrase and this user's agent.

        :raises SettingsError: see :meth:`ssh_key`.
        """
        login = SshLogin.parse(self.ssh_key(profile))
        assert login is not None
        is_set = self._has("passphrase", profile)
        passphrase = self._find("passphrase", profile)[0].rstrip("\r\n") if is_set else ""
        return replace(login, profile=profile, passphrase=passphrase, agent=self._env.get(_AGENT, ""))

    def manager_key(self, profile: str) -> str:
        """Return the customer key of the container manager.

        :param profile: or a configuration key of the Pulumi project, like `shop:key`.
        :raises SettingsError: missing or empty.
        """
        if ":" in profile:
            if key := self._config.get(profile, "").strip():
                keep_secrets({key: profile})
                return key
            raise SettingsError(
                [f"{profile}: is missing; allowed: a secret of this Pulumi project with the vendor's key"],
                next_step=f"`pulumi config set --secret {profile}` (asks for the key)",
            )
        text, source = self._find("manager", profile)
        if not text.strip():
            _refuse(source, "is empty; allowed: the key as the vendor gave it")
        return text.strip()

    def source_of_manager_key(self, key: str) -> str | None:
        """Return the argument for which :meth:`manager_key` returns this key; None if no secret has it.

        A profile is preferred, so that hosts that already use it show no change.
        """
        prefix = f"{_PROJECT}:manager-"
        profiles = sorted(name.removeprefix(prefix) for name in self._config if name.startswith(prefix))
        for source in ("default", *profiles, *sorted(self._config)):
            with suppress(SettingsError):
                if self.manager_key(source) == key.strip():
                    return source
        return None

    def secret(self, profile: str) -> str:
        """Return the value of a secret for services, exactly as given.

        :raises SettingsError: missing or empty.
        """
        text, source = self._find("secret", profile)
        if not text:
            _refuse(source, "is empty; allowed: any text")
        return text

    def registry(self, profile: str) -> tuple[str, str]:
        """Return user and password of a container registry.

        :raises SettingsError: missing, or neither `user:password` nor `{"user": ..., "password": ...}`.
        """
        problem = "is not a login of a registry; allowed: user:password, where a token is a password"
        return self._find_login("registry", profile, problem)

    def hook_input(self, profile: str) -> str:
        """Return the secret on a hook's standard input, unchanged.

        :raises SettingsError: missing.
        """
        return self._find("hook", profile)[0]

    def seeds(self) -> tuple[bytes, ...]:
        """Return all seeds of the stack, the oldest first.

        :raises SettingsError: see :meth:`seed`.
        """
        found = [self.seed()]
        while self._has(seed_name(len(found) + 1), None):
            found.append(self.seed(len(found) + 1))
        return tuple(found)

    def seed(self, number: int = 1) -> bytes:
        """Return a root secret of the stack. IDs and digests always use the first, so that a rotation keeps them.

        :raises SettingsError: missing, not 32 bytes in base64, or the same as an earlier one.
        """
        seed, source = self._read_seed(number)
        if any(self._read_seed(earlier)[0] == seed for earlier in range(1, number)):
            _refuse(source, "is the same as an earlier seed; allowed: new random bytes")
        return seed

    def _read_seed(self, number: int) -> tuple[bytes, str]:
        text, source = self._find(seed_name(number), None)
        try:
            seed = base64.b64decode(text.strip(), validate=True)
        except binascii.Error, ValueError:
            seed = b""
        if len(seed) != SEED_BYTES:
            _refuse(source, f"is not a seed; allowed: {SEED_BYTES} bytes in base64 (openssl rand -base64 {SEED_BYTES})")
        return seed, source

    def _has(self, kind: str, profile: str | None) -> bool:
        key, variable = _names(kind, profile)
        return key in self._config or variable in self._env or f"{variable}_FILE" in self._env

    def _find_login(self, kind: str, profile: str, problem: str) -> tuple[str, str]:
        text, source = self._find(kind, profile)
        user, password = _login(text.strip("\r\n"))
        if not user or not password:
            _refuse(source, problem)
        return user, password

    def _find(self, kind: str, profile: str | None) -> tuple[str, str]:
        """Return the raw value and the name of its source."""
        key, variable = _names(kind, profile)
        if key in self._config:
            return self._config[key], key
        if variable in self._env and f"{variable}_FILE" in self._env:
            what = f"{variable}: is set together with {variable}_FILE; allowed: one of the two"
            raise SettingsError([what], next_step=f"`unset {variable}`")
        if variable in self._env:
            return self._env[variable], variable
        if f"{variable}_FILE" in self._env:
            path = Path(self._env[f"{variable}_FILE"])
            try:
                text = path.read_text(encoding="utf-8")
            except (OSError, UnicodeDecodeError) as error:
                reason = error.strerror if isinstance(error, OSError) else "is not text"
                _refuse(f"{variable}_FILE", f"names {path}: {reason}; allowed: a readable text file")
            _keep_secret(key, text)
            return text, f"{variable}_FILE"
        raise SettingsError(
            [f"{key}: is missing; allowed: a stack secret, or the environment's {variable} or {variable}_FILE"],
            next_step=correction(key),
        )

    def command(self, kind: str, profile: str) -> str:
        """Return the command that prints a secret for the user."""
        if ":" in profile:
            return f"pulumi config get {profile}"
        key, variable = _names(kind, profile)
        if key not in self._config and f"{variable}_FILE" in self._env:
            return f'cat "${variable}_FILE"'
        return (
            f"printenv {variable}" if key not in self._config and variable in self._env else f"pulumi config get {key}"
        )

    def __repr__(self) -> str:
        return f"Credentials({len(self._config)} configuration keys, {len(self._env)} variables)"

    def __reduce_ex__(self, protocol: Any) -> NoReturn:
        # A pickled provider is stored in the stack's state, which must not contain secrets.
        raise TypeError("Credentials are never pickled or copied; read them where they are used")


def _nearest_project() -> str:
    """Return the name of the Pulumi project in or above the current directory; empty without one."""
    # They load pydantic, which the provider process of a preview does not need.
    from metalswarm.settings.problems import Problems
    from metalswarm.settings.reading.yaml_files import read_yaml

    files = (folder / "Pulumi.yaml" for folder in (Path.cwd(), *Path.cwd().parents))
    file = next((file for file in files if is_file(file)), None)
    return str((read_yaml(file, file.name, Problems()) or {}).get("name", "")) if file else ""


def _names(kind: str, profile: str | None) -> tuple[str, str]:
    """Return the names of a secret in the stack's configuration and in the environment."""
    key = f"{_PROJECT}:{kind}" + (f"-{profile}" if profile else "")
    return key, "_".join([_PROJECT, kind, *([profile] if profile else [])]).upper().replace("-", "_")


def _keep_secret(source: str, text: str) -> None:
    """Hide a secret in all messages.

    :param source: a key of the stack's configuration, or a variable.
    """
    name = source.lower().replace("_", "-").removeprefix(f"{_PROJECT}-").removeprefix(f"{_PROJECT}:")
    kind = name.partition("-")[0]
    if kind not in _COMMANDS or (kind == "ssh" and "PRIVATE KEY" not in text):
        return
    password = _login(text.strip("\r\n"))[1] if kind in ("bmc", "registry") else ""
    keep_secrets(dict.fromkeys([text, password], name.removeprefix("secret-")))


def _login(text: str) -> tuple[str, str]:
    if text.lstrip().startswith("{"):
        try:
            data = json.loads(text)
        except ValueError:
            return "", ""
        if set(data) == {"user", "password"} and all(isinstance(value, str) for value in data.values()):
            return data["user"], data["password"]
        return "", ""
    user, _, password = text.partition(":")
    return user, password


def correction(source: str) -> str:
    """Return what corrects a secret.

    :param source: its key in the stack's configuration, or its variable in the environment.
    """
    if not source.startswith(f"{_PROJECT}:"):
        name = source.removesuffix("_FILE").lower().replace("_", "-").replace("-", ":", 1)
        return f"{correction(name)}. The stack's secret has priority over {source}"
    command, remark = _command(source.removeprefix(f"{_PROJECT}:"))
    if source == f"{_PROJECT}:seed":
        # Clusters that exist cannot be managed with a new seed.
        old = command.rpartition(" | ")[2]
        return f"`{old}` (asks for your copy of the seed); or, only for a stack that has no cluster yet, `{command}`"
    if source.startswith(f"{_PROJECT}:seed-"):
        return store_seed(source)
    if source.startswith(f"{_PROJECT}:ssh-"):
        return _store_key(command)
    return f"`{command}` ({remark})"


def _store_key(command: str) -> str:
    """Return the commands that store a private key, from this user's keys if one can be used.

    :param command: takes :data:`_SSH_KEY`.
    """
    keys = [name for name in (_OWN_KEY, *_USUAL_KEYS) if os.access(Path(name).expanduser(), os.R_OK)]
    free = [name for name in keys if not has_passphrase(Path(name).expanduser().read_text(errors="replace").strip())]
    if free:
        return f"`{command.replace(_SSH_KEY, free[0])}`"
    if keys:
        return f"`{command.replace(_SSH_KEY, keys[0] + '.pub')}`. Before each update, load the key with ssh-add"
    make = f"ssh-keygen -t ed25519 -N '' -f {_OWN_KEY}"
    return f"`{make}`, then `{command.replace(_SSH_KEY, _OWN_KEY)}`. The hosts must accept this key"


def _refuse(source: str, what: str) -> NoReturn:
    # `from None`: the cause may quote the secret.
    raise SettingsError([f"{source}: {what}"], next_step=correction(source)) from None
