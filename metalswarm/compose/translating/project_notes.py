"""Notes and faults of a Compose project that need its files as they are written, and not only Compose's reading."""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from metalswarm.cluster.preview import names_in_short
from metalswarm.compose.meaning import ReadAs
from metalswarm.compose.source import Dotenv, Fault
from metalswarm.compose.syntax.document import Text, entries, texts
from metalswarm.compose.syntax.variables import substitute
from metalswarm.compose.translating.translated import Translated
from metalswarm.settings.sections.docker import DockerStackSpec

_CREDENTIAL = r"PASS(WORD|WD|PHRASE)|(?<!BY)(?<!COM)PASS|_PWD?|^PW|^PWD(?=_)|SECRET|TOKEN|(_|API)KEY"
_PROPERTY = (
    "FILE|FILENAME|PATH|DIR|URL|URI|ENDPOINT|HOST|PORT|NAME|ID|PREFIX|HEADER|ISSUER|AUDIENCE"
    "|MIN|MAX|LEN|LENGTH|SIZE|BITS|COUNT|LIMIT|ROUNDS|ITERATIONS|COST"
    "|TTL|AGE|LIFETIME|TIMEOUT|INTERVAL|DURATION|EXPIRY|EXPIRES?|EXPIRATION|SECONDS|MINUTES|HOURS|DAYS"
    "|TYPE|FORMAT|METHOD|MODE|ALGORITHM|SCHEME|POLICY|PROVIDER|ENABLED?|DISABLED?|REQUIRED?|RESET|LOGIN|AUTHENTICATION"
)
PASSWORD = re.compile(rf"({_CREDENTIAL})\d*(?=_|$)(?!.*_({_PROPERTY})(_|$))", re.IGNORECASE)
"""Finds the names of variables that hold a credential. A later word may say that one only describes a credential."""

_WITH_DEFAULT = re.compile(r"\$\{(\w+)(:?)-(?=\$\{?(\w+)|[^}])")
_ASSIGNMENT = re.compile(r"\s*(?:export\s+)?(?P<name>[\w.-]+)\s*[=:](?P<value>.*)")
_SECTIONS = ("configs", "include", "name", "networks", "secrets", "services", "version", "volumes")
# Servers that filter or log by the client's address: FTP, SSH, mail, DNS, HTTPS, syslog and SIP.
_ADDRESS_MATTERS = frozenset((21, 22, 25, 53, 110, 143, 443, 465, 514, 587, 601, 853, 993, 995, 5060, 5061, 6514))


def used_defaults(documents: Sequence[Mapping[str, Any]], values: Mapping[str, str], dotenv: str) -> Iterator[str]:
    """Name the variables that get their default in a project without `.env`."""
    if names := names_in_short(sorted(_with_default(texts([*documents]), values))):
        yield f"there is no {dotenv}, so the defaults of {names} are used. Create it, empty if they are right"


def default_passwords(
    documents: Sequence[Mapping[str, Any]],
    values: Mapping[str, str],
    dotenv: Dotenv,
    env_files: Iterable[str] = (),
) -> set[str]:
    """Return the passwords that get their default, as in a new clone or after a typing error in `.env`.

    :param env_files: for each service, the text of these files.
    """
    if dotenv.exists and not dotenv.names:
        return set()
    uses = [("", str(text), values) for text in texts([*documents])]
    uses += [(key, text, values) for key, text in _assignments(documents)]
    uses += [use for text in env_files for use in _lines(text, values)]
    defaulted = ((key, name) for key, text, known in uses for name in _with_default([text], known))
    return {name for key, name in defaulted if PASSWORD.search(key) or PASSWORD.search(name)}


def _lines(env_file: str, values: Mapping[str, str]) -> Iterator[tuple[str, str, Mapping[str, str]]]:
    """Yield the name that each line assigns, the line, and the variables that it can use, also of earlier lines."""
    for line in env_file.splitlines():
        assigned = _ASSIGNMENT.match(line)
        yield assigned["name"] if assigned else "", line, values
        if assigned:
            values = {assigned["name"]: substitute(assigned["value"].strip("\"' "), values), **values}


def refuse_defaults(names: Collection[str], dotenv: Dotenv, read_as: ReadAs | None) -> Iterator[Fault]:
    """Refuse the result of :func:`default_passwords`."""
    if not names:
        return
    harm = f"{names_in_short(sorted(names))} would get the default that anybody can read"
    if dotenv.exists:
        yield Fault((), f"{dotenv.path} lacks a value, so {harm}", f"{password_cure(read_as)}; it may be the default")
    else:
        allowed = f"{password_cure(read_as)}; an empty file accepts the default"
        yield Fault((), f"there is no {dotenv.path}, so {harm}", allowed)


def password_cure(read_as: ReadAs | None) -> str:
    """With `compose: false`, no value comes from `.env`."""
    return f"a value in {'that file or in ' if read_as else ''}`secrets` of the stack"


def _with_default(written: Iterable[str], values: Mapping[str, str]) -> set[str]:
    """With a colon, an empty value gets the default too. The value of another variable is no published default."""
    uses = (use for text in written for use in _WITH_DEFAULT.findall(text.replace("$$", "")))
    published = ((name, colon) for name, colon, other in uses if not values.get(other))
    return {name for name, colon in published if name not in values or (colon and not values[name])}


def _assignments(documents: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    """Yield the name and the written value of each variable in `environment`, which may be a map or a list."""
    for given in (keys.get("environment") for document in documents for _, keys in entries(document, "services")):
        if isinstance(given, Mapping):
            yield from ((str(name), value) for name, value in given.items() if isinstance(value, str))
        else:
            yield from (text.partition("=")[::2] for text in texts(given))


def unset_in_ports(documents: Sequence[Mapping[str, Any]], unset: Collection[str]) -> list[str]:
    """Return the variables without a value in `ports`. An empty address stands for all addresses."""
    ports = [keys.get("ports") for document in documents for _, keys in entries(document, "services")]
    return sorted({name for text in texts(ports) for name in re.findall(r"\$\{?(\w+)\b(?!:?[-+])", text)} & {*unset})


def unknown_sections(document: Mapping[str, Any]) -> Iterator[str]:
    """Refuse the sections of a file that newer versions of Docker Compose accept, and that Swarm would not get."""
    for key in document:
        if isinstance(key, Text) and key not in _SECTIONS and not key.startswith("x-"):
            allowed = "a service with `deploy.mode: replicated-job`" if key == "jobs" else ", ".join(_SECTIONS)
            yield f"line {key.line}: {key}: is a section that Swarm does not have; allowed: {allowed}"


def undecodable_values(result: Translated, variables: Mapping[str, str]) -> Iterator[Fault]:
    """Refuse the variables in which Compose has replaced bytes that are not UTF-8."""
    environments = [variables, *(keys.get("environment", {}) for _, keys in entries(result.document, "services"))]
    damaged = {name for values in environments for name, value in values.items() if "\ufffd" in (value or "")}
    if damaged:
        what = f"characters would be lost in {names_in_short(sorted(damaged))}"
        yield Fault((), what, "`.env` and each `env_file` in UTF-8")


def hidden_clients(
    result: Translated, documents: Sequence[Mapping[str, Any]], renamed: Mapping[str, str]
) -> Iterator[str]:
    """Name the ports whose servers are likely to miss the addresses of their clients.

    :param renamed: the name in the files of each renamed service.
    """
    # Compose reports `mode: ingress` also where the file has no mode.
    decided = {name for document in documents for name, keys in entries(document, "services") if _has_port_mode(keys)}
    for name, keys in entries(result.document, "services"):
        ports = [port for port in keys.get("ports", ()) if _misses_addresses(port)]
        if ports and renamed.get(name, name) not in decided:
            numbers = names_in_short([*dict.fromkeys(str(port["published"]) for port in ports)])
            example = ", ".join(f"{key}: {ports[0][key]}" for key in ("target", "published", "protocol"))
            yield (
                f"{name} does not see its clients' addresses on port {numbers}. Write `{{{example}, mode: host}}` "
                "to publish a port only on its host, or `mode: ingress` to keep this"
            )


def _has_port_mode(service: Mapping[str, Any]) -> bool:
    return any(isinstance(port, Mapping) and "mode" in port for port in service.get("ports") or ())


def _misses_addresses(port: Mapping[str, Any]) -> bool:
    if port.get("mode") == "host" or "published" not in port:
        return False
    return port.get("protocol") == "udp" or not _ADDRESS_MATTERS.isdisjoint((port["target"], port["published"]))


def build_commands(result: Translated, spec: DockerStackSpec) -> Iterator[str]:
    """Give the commands that bring the images of services with `build` to the hosts."""
    built = [name for name, keys in entries(result.read, "services") if keys.get("build")]
    images = sorted({result.document["services"][name]["image"] for name in built})
    if spec.build or not images:
        return
    files = [word for path in spec.files for word in ("-f", path)]
    commands = [["docker", "compose", "-p", result.stack.lower(), *files, "build"]]
    commands += [["docker", "push", image] for image in images if names_registry(image)]
    if local := [image for image in images if not names_registry(image)]:
        commands.append(["metalswarm", "image", "push", *local])
    variables = ", with the stack's variables in your shell" if spec.environment or spec.secrets else ""
    yield (
        f"Swarm builds no images, and would pull the images of {names_in_short(built)} by name. "
        "Set `build: true` in the stack, or first run "
        f"`{' && '.join(map(shlex.join, commands))}`{variables}"
    )


def names_registry(image: str) -> bool:
    return bool(re.match(r"([^/]*[.:][^/]*|localhost)/", image))
