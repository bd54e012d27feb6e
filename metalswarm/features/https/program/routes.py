"""The routes that the services' labels ask for, compared with the routes that Traefik has. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from metalswarm.model.entries import Entry
from metalswarm.model.task import Task

API_PORT = 8403
"""Port of Traefik's API on the loopback address of the proxy's container."""
PROXY_SERVICE, PROXY_NETWORK = "https_proxy", "zz-metalswarm-https"

REJECTED, CLOSED, PARTLY_CLOSED, UNANSWERED = "rejected", "closed", "partly closed", "unanswered"
"""Kinds of faults: a router is not in use; no task, or not each task, accepts connections; a request fails."""

_ROUTER_SECTIONS = {"http": "routers", "tcp": "tcpRouters", "udp": "udpRouters"}
_SERVICE_SECTIONS = {"http": "services", "tcp": "tcpServices"}
_HOSTS = re.compile(r"(?<![!\w])host(?:sni|header)?\(([^)]*)\)", re.IGNORECASE)
_DOMAIN = re.compile(r"""[`"]((?:\*\.)?[a-z0-9][a-z0-9-]*(?:\.[a-z0-9-]+)+)[`"]""")
# The matcher that `metalswarm.domain` writes for a wildcard.
_WILDCARD = re.compile(r"HostRegexp\(`\^\[\^\.\]\+((?:\\\.[a-z0-9-]+)+)\\z`\)")
_ONLY_A_PREFIX = re.compile(r"""[\s()|&]*(?:PathPrefix\([`"](/[!#-_a-~]*)[`"]\))?[\s()|&]*""")
# Traefik's own error pages. Unlike the same words from an application, the first three have no Content-Type.
_PROXY_ERRORS = {
    (500, b"Internal Server Error", False),  # the port answers in another protocol, or its certificate is not trusted
    (502, b"Bad Gateway", False),
    (504, b"Gateway Timeout", False),
    (503, b"no available server\n", True),
}
_LONGEST_REASON = 200


@dataclass(frozen=True)
class RouteFault:
    """A reason why visitors of a service are not served.

    :ivar text: only names, numbers and fixed words, so that a webhook may get it.
    :ivar reason: in the words of Traefik or of the kernel.
    :ivar port: the port that is closed.
    """

    service: str
    kind: str
    text: str
    reason: str = ""
    port: int = 0


@dataclass(frozen=True)
class RouteReport:
    """The routes of one proxy.

    :ivar answers: the application's HTTP status, by URL.
    :ivar api_routers: routers of services that lead to Traefik's own API.
    :ivar uncertified: services by the domains that are routed to them, but for which no certificate is ordered.
    """

    faults: list[RouteFault] = field(default_factory=list)
    answers: dict[str, int] = field(default_factory=dict)
    uncertified: dict[str, str] = field(default_factory=dict)
    api_routers: list[str] = field(default_factory=list)

    @classmethod
    def of(cls, content: Mapping[str, Any]) -> RouteReport:
        return cls(**{**content, "faults": [RouteFault(**fault) for fault in content["faults"]]})


@dataclass(frozen=True)
class RoutedService:
    """A service beside Traefik's configuration.

    :ivar labels: with lower-case keys.
    :ivar traefik: the result of `/api/rawdata`.
    """

    name: str
    labels: Mapping[str, str]
    traefik: Mapping[str, Mapping[str, Entry]]

    def routers(self) -> Iterator[tuple[str, Entry | None]]:
        """Yield each router of the labels with Traefik's entry. It has none if it has dropped the labels."""
        keys = (re.match(r"traefik\.(http|tcp|udp)\.routers\.([^.]+)\.", key) for key in self.labels)
        for protocol, name in sorted({(key[1], key[2]) for key in keys if key}):
            yield name, self._entry(_ROUTER_SECTIONS[protocol], name)

    def used_ports(self) -> list[int]:
        declared = declared_ports(self.labels).items()
        used = (port for (protocol, name), port in declared if self._is_used(_SERVICE_SECTIONS[protocol], name))
        return sorted({*used})

    def rejections(self, log: Sequence[str]) -> Iterator[RouteFault]:
        """Yield the routers that Traefik does not use.

        :param log: Traefik's last lines, which alone tell why it has dropped labels.
        """
        for name, router in self.routers():
            if router is None:
                reason = self._logged_reason(name, log)
            elif router.get("status") == "disabled":
                reason = (router.get("error") or ["it is disabled"])[0]
            else:
                continue
            reason = self._without_credentials(reason)[:_LONGEST_REASON]
            yield RouteFault(self.name, REJECTED, f"Traefik rejects the router {name} of {self.name}", reason)

    def urls(self) -> list[str]:
        """Return a URL for each domain, unless its rule has conditions that a plain request may not meet."""
        urls = []
        for router in self._secure_routers():
            rest = _ONLY_A_PREFIX.fullmatch(_HOSTS.sub("", router.get("rule", "")))
            if rest and "websecure" in router.get("using", ()) and "passthrough" not in router["tls"]:
                urls += [f"https://{domain}{rest[1] or '/'}" for domain in _domains(router["rule"])]
        return sorted({*urls})

    def secure_domains(self) -> set[str]:
        """Return the domains for which the proxy presents a certificate."""
        domains: set[str] = set()
        for router in self._secure_routers():
            domains.update(_domains(router.get("rule", "")))
            for group in router["tls"].get("domains") or ():
                domains.update(name for name in (group.get("main"), *group.get("sans", ())) if name and "*" not in name)
        return domains

    def closed_port(self, port: int, errors: Sequence[str]) -> RouteFault | None:
        """Judge the attempts to connect to each task. One without an error has succeeded."""
        failed = [error for error in errors if error]
        if not failed:
            return None
        kind, tasks = (CLOSED, "") if failed == errors else (PARTLY_CLOSED, f"{len(failed)} of {len(errors)} tasks of ")
        domains = ", ".join(sorted(self.secure_domains()))
        text = f"the proxy cannot connect to port {port} of {tasks}{self.name}{domains and f' ({domains})'}"
        return RouteFault(self.name, kind, text, failed[0], port)

    def _secure_routers(self) -> Iterator[Entry]:
        for _, router in self.routers():
            is_secure = router and router.get("tls") is not None and not router["tls"].get("passthrough")
            if router and is_secure and router.get("status") != "disabled":
                yield {**router, "rule": _with_plain_wildcards(router.get("rule", ""))}

    def _entry(self, section: str, name: str) -> Entry | None:
        entries = self.traefik.get(section, {}).items()
        return next((entry for known, entry in entries if known.lower() == f"{name}@swarm"), None)

    def _is_used(self, section: str, name: str) -> bool:
        return not all(map(self._is_default_router, (self._entry(section, name) or {}).get("usedBy") or ()))

    def _is_default_router(self, router: str) -> bool:
        """Traefik gives a service without routers a router for its bare name, for which no visitor asks."""
        name = router.removesuffix("@swarm")
        rule = self.traefik.get("routers", {}).get(router, {}).get("rule")
        return rule == f"Host(`{name}`)" and not any(self.routers())

    def _logged_reason(self, router: str, log: Sequence[str]) -> str:
        container = re.sub(r"[^a-zA-Z0-9]+", "[-_.]+", self.name)
        about = re.compile(rf"routerName\W+{re.escape(router)}(?![\w.-])|container\W+{container}[-.]\w+(?![\w-])", re.I)
        for line in reversed(log):
            reason = re.search(r'(?:error|message)(?:=|":)"((?:[^"\\]|\\.)*)"| ERR (?!\w+=)(.+?) \w+=', line)
            if reason and about.search(line):
                return (reason[1] or reason[2] or "").replace('\\"', '"')
        return "it has not loaded the labels, and logs no reason"

    def _without_credentials(self, reason: str) -> str:
        """Traefik quotes the invalid values of middlewares, such as a user with a password."""
        values = (value for key, value in self.labels.items() if re.match(r"traefik\.\w+\.middlewares\..*auth\.", key))
        for part in sorted({part.strip() for value in values for part in value.split(",")}, key=len, reverse=True):
            reason = reason.replace(part, "...") if len(part) > 3 else reason
        return re.sub(r"(error parsing \w+User: ).*", r"\1...", reason)


def api_routers(traefik: Mapping[str, Mapping[str, Entry]]) -> list[str]:
    users = traefik.get("services", {}).get("api@internal", {}).get("usedBy", ())
    return sorted(name.removesuffix("@swarm") for name in users if name.endswith("@swarm"))


def lower_keys(labels: Mapping[str, str]) -> dict[str, str]:
    return {key.lower(): value for key, value in labels.items()}


def is_enabled(labels: Mapping[str, str]) -> bool:
    return lower_keys(labels).get("traefik.enable", "").lower() in ("true", "t", "1")


def declared_ports(labels: Mapping[str, str]) -> dict[tuple[str, str], int]:
    """Return the container's ports in the labels, by the protocol and name of Traefik's service."""
    pattern = re.compile(r"traefik\.(http|tcp)\.services\.([^.]+)\.loadbalancer\.server\.port")
    keys = ((pattern.fullmatch(key), value) for key, value in lower_keys(labels).items())
    return {(key[1], key[2]): int(value) for key, value in keys if key and value.isdecimal() and int(value) <= 65535}


def proxy_address(task: Task) -> str:
    return task.address(PROXY_NETWORK)


def is_proxy_error(status: int, body: bytes, has_type: bool) -> bool:
    """Tell Traefik's failure from an application's error. With the router in use, a 404 is the application's."""
    return (status, body, has_type) in _PROXY_ERRORS


def _with_plain_wildcards(rule: str) -> str:
    return _WILDCARD.sub(lambda matcher: "Host(`*{}`)".format(matcher[1].replace("\\", "")), rule)


def _domains(rule: str) -> list[str]:
    return [domain for values in _HOSTS.findall(rule) for domain in _DOMAIN.findall(values.lower())]
