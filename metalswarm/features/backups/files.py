"""The files of the backups on one host. They follow from the configuration and the secrets alone."""

import shlex
from collections.abc import Mapping
from urllib.parse import quote, urlsplit

from metalswarm.compose.services.volumes import NO_DATA
from metalswarm.compose.syntax.names import HTTPS
from metalswarm.consul.spec import BINARY, HTTPS_PORT, TLS_FOLDER
from metalswarm.features.backups.keys import keeper_certificate, keeper_login, keeper_password, repository_password
from metalswarm.features.backups.login import Login
from metalswarm.features.backups.scripts import REVISION, SCRIPTS, UNITS
from metalswarm.features.backups.sealing import StateKeys
from metalswarm.host.packages import PROXY
from metalswarm.host.program import HostProgram
from metalswarm.settings.access import with_port
from metalswarm.settings.sections.volume_backups import BackupRole, VolumeBackups
from metalswarm.volumes.backups.backup_paths import FOLDER
from metalswarm.volumes.decisions.snapshots import owner_of

UNVERIFIED = f"{FOLDER}/unverified"
_CONSUL = (BINARY, f"-http-addr=https://localhost:{HTTPS_PORT}", f"-ca-file={TLS_FOLDER}/ca.pem")


def render_program(
    stack: str,
    role: BackupRole,
    host: str,
    seed: bytes,
    login: Login,
    folder: str = FOLDER,
    keys: StateKeys | None = None,
) -> HostProgram:
    """Declare the backups of a host. `backup.sh start` chooses the units that run there.

    :param stack: `project/stack`, for the tag of each snapshot.
    :param keys: only for a manager that backs up the cluster's state.
    """
    wanted, password = role.settings, keeper_password(seed, role.cluster)
    pairs = {name: keeper_certificate(seed, role.cluster, role.addresses[name]) for name in wanted.keepers}
    ends = {name: with_port(role.addresses[name], wanted.port) for name in wanted.keepers}
    urls = {name: f"rest:https://member:{password}@{end}/" for name, end in ends.items()}
    trusted = "".join(certificate for certificate, _ in pairs.values()) or login.certificates
    values = {
        "export RESTIC_PASSWORD": repository_password(seed, role.cluster),
        **{f"export {name}": value for name, value in login.variables.items() if name.startswith("AWS_")},
        "owner": owner_of(stack, role.cluster),
        "self": host,
        "proxy_stack": HTTPS,
        "member": "yes" * role.member,
        "maintains": "yes" * role.maintains,
        "at_url": "yes" * bool(wanted.url),
        "chosen": "yes" * wanted.chosen,
        "listen": ends.get(host, ""),
        "interval": wanted.seconds,
        "keep": wanted.keep if wanted.prune else "",
        "max_pause": f"{wanted.max_pause:g}",
        "reserve": wanted.reserve,
        "scales_reserve": "yes" * wanted.scales_reserve,
        "excluded": " ".join(entry for entry in wanted.excluded if "/" not in entry),
    }
    options = [*([f"--cacert={folder}/ca.pem"] if trusted else []), *_sftp_options(wanted, folder)]
    settings = [
        f"# revision {REVISION}",
        PROXY if wanted.url else "",  # keepers are reached directly
        *(f"{name}={shlex.quote(str(value))}" for name, value in values.items()),
        f"options=({shlex.join(options)})",
        f"consul=({shlex.join(_CONSUL)})",
        f"skipped_paths=({shlex.join(_skipped_paths(wanted))})",
        _table("urls", urls or {wanted.server: _with_login(wanted.url, login)}),
        _table("dumps", {key.partition("/")[0]: command for key, command in wanted.dump.items()}),
        _table("dump_paths", dict(key.partition("/")[::2] for key in wanted.dump)),
    ]
    texts = {
        **SCRIPTS,
        "ca.pem": trusted,
        "keeper.pem": "".join(pairs.get(host, ())),
        "htpasswd": keeper_login(seed, role.cluster),
        "ssh_key": login.ssh_key,
        "known_hosts": f"repository {wanted.host_key}\n" if wanted.host_key else "",
        **_state_files(keys),
        "settings": "\n".join([*settings, ""]),
    }
    return HostProgram(
        files={f"{folder}/{name}": text for name, text in texts.items()},
        units=UNITS,
        commands=commands_of(role),
        unfinished_mark=UNVERIFIED,
    )


def commands_of(role: BackupRole) -> tuple[str, ...]:
    return "restic", "rsync", "tar", *(["rclone"] if role.keeps else []), *(["openssl"] if role.state else [])


def _state_files(keys: StateKeys | None) -> dict[str, str]:
    """They are empty on any other host, so that a demoted manager loses them."""
    texts = (keys.secret, keys.pem, keys.token) if keys else ("", "", "")
    return dict(zip(("state.secret", "state.pem", "state.token"), texts, strict=True))


def _skipped_paths(wanted: VolumeBackups) -> list[str]:
    paths = (entry.rstrip("/") for entry in (*NO_DATA, *wanted.exclude) if entry.startswith("/"))
    return [path for path in paths if path]


def _table(name: str, values: Mapping[str, str]) -> str:
    return f"declare -A {name}=({' '.join(f'[{key}]={shlex.quote(values[key])}' for key in sorted(values))})"


def _with_login(url: str, login: Login) -> str:
    """restic reads these variables itself only since 0.16.1."""
    user, password = (quote(login.variables.get(f"RESTIC_REST_{name}", ""), "") for name in ("USERNAME", "PASSWORD"))
    return url.replace("//", f"//{user}:{password}@", 1) if user and url.startswith("rest:") else url


def _sftp_options(wanted: VolumeBackups, folder: str) -> list[str]:
    if not wanted.url.startswith("sftp:"):
        return []
    url = urlsplit(wanted.url)
    return [
        f"--option=sftp.command=ssh -F /dev/null -i {folder}/ssh_key -oUserKnownHostsFile={folder}/known_hosts "
        "-oHostKeyAlias=repository -oStrictHostKeyChecking=yes -oUpdateHostKeys=no -oBatchMode=yes "
        f"-oConnectTimeout=20 -oServerAliveInterval=15 -p {url.port or 22} -l {url.username} {url.hostname} -s sftp"
    ]
