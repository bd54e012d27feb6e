"""A stack in a backend, with a passphrase for its secrets. Those of the user have priority."""

import json
import os
import secrets
from pathlib import Path
from tempfile import NamedTemporaryFile

import typer

from metalswarm.errors import SettingsError
from metalswarm.local.local_files import write_file
from metalswarm.paths import is_file, path_exists
from metalswarm.project.backend_url import backend_url
from metalswarm.project.pulumi_cli import PASSPHRASE_FILE, ask_pulumi, read_pulumi_file, set_passphrase, typed_in
from metalswarm.project.stack import Stack

_VALUE, _FILE = "PULUMI_CONFIG_PASSPHRASE", "PULUMI_CONFIG_PASSPHRASE_FILE"
# Colleagues and CI share .envrc, and may have the passphrase elsewhere.
_EXPORT = (
    f'if [ -z "${{{_VALUE}+set}}${{{_FILE}:-}}" ] && [ -f {PASSPHRASE_FILE} ]; then\n'
    f'    export {_FILE}="$HOME{PASSPHRASE_FILE[1:]}"\n'
    "fi\n"
)


def ensure_stack(stack: Stack) -> tuple[Stack, list[str]]:
    """Create or select the stack, and give this process its passphrase.

    Return it under its name in the backend, and a line for each thing to keep safe.

    :raises SettingsError: the stack was set up before, and its state or its passphrase is not here.
    """
    folder, file = stack.folder, stack.folder / f"Pulumi.{stack.short_name}.yaml"
    _check_envrc(folder)
    os.environ.setdefault("PULUMI_SKIP_UPDATE_CHECK", "true")  # as in .envrc
    content, url = read_pulumi_file(file), backend_url(folder)
    has_seed = bool({"metalswarm:seed", "seed"} & set(content.get("config") or ()))
    existing = find_stack(stack.name, _list_stacks(stack), has_seed=has_seed) if url else None
    stack, exists = Stack(existing or stack.name, folder), existing is not None
    if not exists and has_seed:
        raise SettingsError(
            [f"{file.name}: has a seed, but the stack's state is not in this backend ({url or 'not logged in'})"],
            next_step="log in to the backend with its state: see `pulumi login --help`. If the stack has no state "
            f"anywhere, run `pulumi stack init {stack.name}`",
        )
    if exists and not url.startswith("http") and not {"encryptionsalt", "secretsprovider"} & content.keys():
        raise SettingsError(
            [f"{file.name}: is new, but {url} has the stack {stack.owner} already, which another directory created"],
            next_step="change `name` in Pulumi.yaml. If that stack is no longer used, run "
            f"`pulumi stack rm --preserve-config {stack.name}` instead",
        )
    kept = []
    # Pulumi Cloud and key services encrypt secrets without a passphrase.
    provider = content.get("secretsprovider", "service" if url.startswith("http") else "passphrase")
    if "encryptionsalt" in content or provider == "passphrase":
        kept.append(f"the passphrase: {_ensure_passphrase(file, is_used='encryptionsalt' in content)}")
    if not url:
        state = Path.home() / "metalswarm-state"
        state.mkdir(mode=0o700, exist_ok=True)
        url = f"file://{state}"
        ask_pulumi(folder, "login", f"{url}?metadata=skip")
        typer.echo(f"logged in to {url}")
    ask_pulumi(folder, "stack", "select" if exists else "init", stack.name)
    typer.echo(f"{'selected' if exists else 'created'} the stack {stack.name}")
    return stack, [*kept, f"the state: {url.removeprefix('file://')}"]


def _list_stacks(stack: Stack) -> list[str]:
    qualified = ["--fully-qualify-stack-names"] if "/" in stack.name else []
    return [entry["name"] for entry in json.loads(ask_pulumi(stack.folder, "stack", "ls", "--json", *qualified))]


def find_stack(name: str, listed: list[str], *, has_seed: bool) -> str | None:
    """Return the name under which Pulumi lists a stack. Outside the default organisation, that is like `acme/prod`.

    :param has_seed: the stack was set up before. A new one must not take over another organisation's stack.
    :raises SettingsError: several organisations have such a stack.
    """
    if name in listed:
        return name
    *prefix, short_name = name.split("/")
    namesakes = [other for other in listed if other.endswith(f"/{short_name}")]
    matches = [other for other in namesakes if other.split("/")[: len(prefix)] == prefix]
    if not matches or not (prefix or has_seed):
        return None
    if len(matches) > 1:
        raise SettingsError(
            [f"--stack = {name}: is in several organisations; allowed: {', '.join(matches)}"],
            next_step="run the command again with one of these names",
        )
    return matches[0]


def _envrc(folder: Path) -> str:
    return (folder / ".envrc").read_text(encoding="utf-8") if path_exists(folder / ".envrc") else ""


def _check_envrc(folder: Path) -> None:
    """Refuse a shell without the backend or passphrase of the user's .envrc, which `pulumi up` would then use."""
    lines = [line.partition("#")[0] for line in _envrc(folder).replace(_EXPORT, "").splitlines()]
    for name in ("PULUMI_BACKEND_URL", "PULUMI_ACCESS_TOKEN", _VALUE, _FILE):
        if name not in os.environ and any(f"{name}=" in line for line in lines):
            raise SettingsError(
                [f".envrc: sets {name}, but this shell does not have it"],
                next_step=f"`{typed_in(folder, '. ./.envrc')}`",
            )


def _ensure_passphrase(stack_file: Path, *, is_used: bool) -> str:
    """Return where the passphrase is.

    :param is_used: the stack has a passphrase already.
    """
    if _VALUE in os.environ:
        return f"the value of {_VALUE}"
    file = Path(PASSPHRASE_FILE).expanduser()
    if (own := os.environ.get(_FILE)) and Path(own) != file:
        return own
    if not os.path.lexists(file):
        if is_used:
            raise SettingsError(
                [f"{stack_file.name}: is encrypted with a passphrase, but {file} is missing"],
                next_step=f"restore that file; or {set_passphrase()}",
            )
        # The draft has mode 0600. A link appears whole, and never replaces a file.
        with NamedTemporaryFile("w", dir=file.parent, prefix=file.name) as draft:
            print(secrets.token_urlsafe(32), file=draft, flush=True)
            os.fsync(draft.fileno())
            os.link(draft.name, file)
        typer.echo(f"wrote {file}")
    elif not is_used and not (is_file(file) and file.read_bytes().strip()):
        raise SettingsError([f"{file}: has no passphrase"], next_step="delete that file, so that a new one is created")
    os.environ[_FILE] = str(file)
    if _FILE not in (before := _envrc(stack_file.parent)):
        write_file(stack_file.with_name(".envrc").resolve(), f"{before.rstrip()}\n{_EXPORT}")
    return str(file)
