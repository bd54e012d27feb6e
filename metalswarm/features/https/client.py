"""The ACME client lego on a manager: its package or its download, and the proof that it suits the settings."""

import json
import secrets
from dataclasses import asdict, replace

from metalswarm.consul.binary import choose_artifact
from metalswarm.context import Context
from metalswarm.errors import HostError, HostFault
from metalswarm.features.https.credentials import read_variables, secret_key
from metalswarm.features.https.files import LEGO_FOLDER, PYTHON, SETTINGS
from metalswarm.features.https.program.rehearsal import BAD_CREDENTIALS, NO_PROVIDER, Verdict
from metalswarm.features.https.program.settings import Settings
from metalswarm.features.https.spec import HttpsRole
from metalswarm.host.artifact import fetch_artifact
from metalswarm.host.download import CannotRun
from metalswarm.host.download_tools import ensure_download_tools
from metalswarm.host.installation import install_missing, missing_commands
from metalswarm.host.script import revision_of
from metalswarm.settings.secrets.credentials import correction
from metalswarm.ssh.session import File, Ssh

RELEASE = {
    "version": "5.6.0",
    "url": "https://github.com/go-acme/lego/releases/download/v5.6.0/lego_v5.6.0_linux_amd64.tar.gz",
    "sha256": "f02fc11b6f56b97e387fa7caa0268f86f5a336953b22458e6430e4651fea439a",
    "sha256_arm64": "34d87a6552d69390c4a4560237045c47713a8e148d899e16db0e97040894ed1f",
}
"""The official release that the advice names."""

_REHEARSE = """trap 'rm -rf "$1"' EXIT; python3 -IS "$1" rehearse"""
_DISCARD = 'grep -qsF "$1" "$2" || rm -rf "$(dirname "$1")"'
_PRUNE = 'for old in "$1"/*; do [ "$old/lego" = "$2" ] || rm -rf "$old"; done'


def lego_path(role: HttpsRole) -> str:
    """Give each download its own directory, so that the renewals keep their lego until a new one has passed."""
    return f"{LEGO_FOLDER}/{revision_of(*map(str, asdict(role.lego).values()))}/lego" if role.lego else "lego"


def commands_of(role: HttpsRole) -> tuple[str, ...]:
    return lego_path(role), "openssl", "python3"


def provide_lego(ctx: Context, ssh: Ssh, role: HttpsRole, settings: Settings) -> None:
    """Install the missing programs, and refuse a lego that cannot order. The certificate service stays as it is."""
    for name in missing_commands(ssh, commands_of(role)):
        if not name.startswith(LEGO_FOLDER):
            _install_package(ctx, ssh, role, name)
    if role.lego:
        _download(ctx, ssh, role)
    verdict = _rehearse(ssh, settings, read_variables(role, ctx.credentials))
    if verdict.fault:
        if role.lego:
            ssh.script(_DISCARD, lego_path(role), SETTINGS)
        raise refusal(verdict, role, ctx.fleet.clusters[role.cluster].name, ssh.access.host)


def remove_other_downloads(ssh: Ssh, role: HttpsRole) -> None:
    ssh.script(_PRUNE, LEGO_FOLDER, lego_path(role))


def refusal(verdict: Verdict, role: HttpsRole, cluster: str, host: str) -> HostError:
    lego = f"lego {role.lego.version}" if role.lego else "the installed lego"
    provider = role.dns.provider if role.dns else ""
    if verdict.fault == BAD_CREDENTIALS:
        what = f"lego's provider {provider} does not accept the secret {secret_key(role)}"
        step = f"{correction(secret_key(role))}. `lego dnshelp -c {provider}` lists the variables"
    elif verdict.fault == NO_PROVIDER:
        what, step = f"{lego} does not have the DNS provider {provider}", _choose_release(cluster)
        name = f"correct `clusters.{cluster}.https.dns.provider` in the stack file"
        is_current = role.lego and role.lego.url == RELEASE["url"]
        step = name if is_current else f"{step}. If the name is not in lego's list of providers, {name}"
    else:
        what, step = f"{lego} cannot order certificates", _choose_release(cluster)
    return HostError(what, fault=HostFault.NOT_READY, host=host, seen=verdict.reason, next_step=step)


def _choose_release(cluster: str) -> str:
    release = ", ".join(f"{key}: {value}" for key, value in RELEASE.items())
    return f"set `clusters.{cluster}.https.lego: {{{release}}}` in the stack file, which downloads lego's own release"


def _install_package(ctx: Context, ssh: Ssh, role: HttpsRole, name: str) -> None:
    try:
        install_missing(ctx, ssh, [name])
    except HostError as error:
        if name == "lego" and error.seen == "no such package":
            error.what = "the distribution has no package for the ACME client lego"
            error.next_step = _choose_release(ctx.fleet.clusters[role.cluster].name)
        raise


def _download(ctx: Context, ssh: Ssh, role: HttpsRole) -> None:
    assert role.lego is not None
    machine = ssh.run(["uname", "-m"]).stdout.strip()
    chosen = choose_artifact(role.lego, machine)
    ensure_download_tools(ssh, chosen.url, ctx.run.deadline(ctx.fleet.deadlines.packages))
    try:
        fetch_artifact(ssh, chosen, lego_path(role), 0o755, probe="--version")
    except CannotRun as error:
        error.what = f"lego {chosen.version} was not installed: the download does not run on this host ({machine})"
        error.next_step = "set `https.lego` in the stack file to a build for this host; arm64 needs `sha256_arm64`"
        raise
    except HostError as error:
        key = "sha256" if chosen is role.lego else "sha256_arm64"
        error.next_step = error.next_step.replace("its `sha256:", f"`https.lego.{key}:")
        raise


def _rehearse(ssh: Ssh, settings: Settings, variables: dict[str, str]) -> Verdict:
    """Run a copy of the program, because the installed one may be missing, or in use with other settings."""
    home = f"/run/metalswarm-https-{secrets.token_hex(4)}"
    contents = {**PYTHON.files_in(home), f"{home}/settings.json": json.dumps(asdict(replace(settings, home=home)))}
    ssh.write_all([File(path, content, 0o600) for path, content in contents.items()])
    return Verdict(**json.loads(ssh.script(_REHEARSE, home, stdin=json.dumps(variables), timeout=180).stdout))
