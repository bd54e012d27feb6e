"""The routers, services and middlewares that the Traefik labels of a service define."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

_LABEL = re.compile(r"traefik\.(http|tcp|udp)\.(router|service|middleware)s\.([^.]+)\.(.+)", re.IGNORECASE)
_QUOTED = re.compile(r"""`[^`]*`|"(?:[^"\\]|\\.)*\"""")
_HOST = re.compile(r"(?<![!\w])Host(?:SNI|Header)?\s*\(([^()]*)\)", re.IGNORECASE)


@dataclass(frozen=True)
class Definition:
    """A router, service or middleware. Its name is global in the proxy, for each protocol and kind.

    :ivar options: values by the rest of their labels, in lower case.
    """

    protocol: str
    kind: str
    name: str
    options: dict[str, str] = field(default_factory=dict)

    def label(self, option: str = "") -> str:
        return f"traefik.{self.protocol}.{self.kind}s.{self.name}.{option}".removesuffix(".")

    def values(self, option: str) -> list[str]:
        """Return the entries of an option that is a list."""
        return [value.strip() for value in self.options.get(option, "").split(",") if value.strip()]

    @property
    def rule(self) -> str:
        return self.options.get("rule", "")

    @property
    def is_on_port_443(self) -> bool:
        return "websecure" in (self.values("entrypoints") or ["websecure"])

    @property
    def ends_tls(self) -> bool:
        """True for a router whose visitors get a certificate from the proxy."""
        if self.protocol == "http":
            return self.is_on_port_443
        has_tls = any(option.startswith("tls") and value.lower() != "false" for option, value in self.options.items())
        return has_tls and self.options.get("tls.passthrough", "").lower() != "true"


def is_definition(label: str) -> bool:
    return bool(_LABEL.fullmatch(label))


def definitions_in(labels: Mapping[str, Any], kind: str) -> list[Definition]:
    """Return the definitions of one kind: `router`, `service` or `middleware`."""
    definitions: dict[tuple[str, str], Definition] = {}
    for label, value in sorted(labels.items()):
        if (parts := _LABEL.fullmatch(label)) and parts[2].lower() == kind:
            protocol, name = parts[1].lower(), parts[3]
            # Within one service, Traefik ignores the case of a name.
            definition = definitions.setdefault((protocol, name.lower()), Definition(protocol, kind, name))
            definition.options[parts[4].lower()] = str(value)
    return list(definitions.values())


def hosts_in(rule: str) -> list[str]:
    """Return the host names that a rule spells out."""
    return [value[1:-1].lower() for values in _HOST.findall(rule) for value in _QUOTED.findall(values)]


def has_only_hosts(rule: str) -> bool:
    """Return True if a rule matches every request for its hosts."""
    return not _HOST.sub("", rule).replace("||", "").strip("() \n")


def without_values(rule: str) -> str:
    """Return the matchers and operators of a rule."""
    return _QUOTED.sub("``", rule)
