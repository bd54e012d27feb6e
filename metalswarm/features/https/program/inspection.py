"""Questions to this host's proxy: which routers it uses, which tasks it reaches, and what each domain answers."""

from __future__ import annotations

import ctypes
import json
import os
import re
import socket
import ssl
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor  # noqa: TID251 (hosts lack metalswarm.parallel)
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from urllib.parse import quote, urlsplit

from metalswarm.features.timers.engine import Engine, EngineError
from metalswarm.model.entries import Entry
from metalswarm.model.labels import SERVICE_LABEL, TRIAL_LABEL
from metalswarm.model.task import tasks_by_service

from .plan import example_of
from .routes import (
    API_PORT,
    PROXY_SERVICE,
    UNANSWERED,
    RoutedService,
    RouteFault,
    RouteReport,
    api_routers,
    is_enabled,
    is_proxy_error,
    lower_keys,
    proxy_address,
)
from .settings import HttpsError, Settings

_CLONE_NEWNET = 0x40000000
_THREADS, _SECONDS = 16, 3
# Traefik repeats its errors about labels each second, for each task.
_LOG_LINES = 2000


def inspect_routes(
    settings: Settings, names: Collection[str], is_certified: Callable[[str], bool]
) -> RouteReport | None:
    """Return None if this host runs no proxy.

    :param names: the services to ask about. Without any, all services except trials.
    """
    engine = Engine(settings.docker_socket)
    try:
        container = _find_proxy(engine)
        if container is None:
            return None
        with ThreadPoolExecutor(_THREADS) as inside:
            proxy = _Proxy(engine, container, inside)
            traefik = proxy.configuration()
            routed = [*_routed_services(engine, names, traefik)]
            faults = proxy.faults(routed)
    except EngineError as error:
        raise HttpsError(f"Docker Engine does not answer: {error}") from error
    services = [service for service, _ in routed]
    domains = {domain: service.name for service in services for domain in sorted(service.secure_domains())}
    uncertified = {domain: name for domain, name in domains.items() if not is_certified(domain)}
    report = RouteReport(faults, uncertified=uncertified, api_routers=api_routers(traefik))
    faulty = {fault.service for fault in faults}
    _visit_all(settings.address, [service for service in services if service.name not in faulty], report)
    return report


def _find_proxy(engine: Engine) -> Entry | None:
    filters = json.dumps({"label": [f"{SERVICE_LABEL}={PROXY_SERVICE}"]})
    containers = engine.get(f"/containers/json?filters={quote(filters)}")
    return engine.get(f"/containers/{containers[0]['Id']}/json") if containers else None


def _routed_services(
    engine: Engine, names: Collection[str], traefik: Entry
) -> Iterator[tuple[RoutedService, list[str]]]:
    """Yield the services with the addresses of their tasks. Traefik ignores a service without a running task."""
    filters = json.dumps({"desired-state": ["running"]})
    tasks = tasks_by_service(task for task in engine.tasks(f"?filters={quote(filters)}") if task.is_serving)
    for service in engine.services():
        labels = lower_keys(service.labels)
        is_asked = service.name in names if names else TRIAL_LABEL not in labels
        if is_asked and is_enabled(labels) and service.id in tasks:
            yield RoutedService(service.name, labels, traefik), [*filter(None, map(proxy_address, tasks[service.id]))]


class _Proxy:
    """The proxy's container. Its threads join the container's network, the only place where the API listens."""

    def __init__(self, engine: Engine, container: Entry, threads: ThreadPoolExecutor) -> None:
        self._engine, self._container, self._threads = engine, container, threads

    def configuration(self) -> Entry:
        return self._threads.submit(self._ask_api).result()

    def faults(self, services: list[tuple[RoutedService, list[str]]]) -> list[RouteFault]:
        lacks_router = any(router is None for service, _ in services for _, router in service.routers())
        log = self._read_log() if lacks_router else []
        faults = [fault for service, _ in services for fault in service.rejections(log)]
        attempts = [
            (service, port, [self._threads.submit(self._connect, address, port) for address in addresses])
            for service, addresses in services
            for port in service.used_ports()
        ]
        closed = (service.closed_port(port, [call.result() for call in calls]) for service, port, calls in attempts)
        return [*faults, *filter(None, closed)]

    def _enter(self) -> None:
        try:
            with open(f"/proc/{self._container['State']['Pid']}/ns/net") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        except OSError as error:
            raise HttpsError(f"the proxy's network cannot be entered: {error.strerror}") from error

    def _ask_api(self) -> Entry:
        self._enter()
        try:
            with closing(HTTPConnection("127.0.0.1", API_PORT, timeout=10)) as api:
                api.request("GET", "/api/rawdata")
                answer = api.getresponse()
                if answer.status != 200:
                    raise HttpsError(f"Traefik's API answers {answer.status}")
                return dict(json.load(answer))
        except (OSError, HTTPException) as error:
            raise HttpsError(f"Traefik's API does not answer: {error}") from error

    def _connect(self, address: str, port: int) -> str:
        self._enter()
        try:
            socket.create_connection((address, port), _SECONDS).close()
        except OSError as error:
            return (error.strerror or str(error)).lower()
        return ""

    def _read_log(self) -> list[str]:
        try:
            raw = self._engine.request("GET", f"/containers/{self._container['Id']}/logs?stdout=1&tail={_LOG_LINES}")
        except EngineError:  # some logging drivers cannot be read; the fault then says that it has no reason
            return []
        return re.sub(r"\x1b\[[\d;]*m", "", raw.decode(errors="replace")).split("\n")


def _visit_all(address: str, services: list[RoutedService], report: RouteReport) -> None:
    owners = {url: service.name for service in services for url in service.urls()}
    with ThreadPoolExecutor(_THREADS) as visitors:
        answers = {url: visitors.submit(_visit, address, url) for url in owners}
    for url, call in answers.items():
        if (answer := call.result()) is None:
            continue
        status, body, _ = answer
        if is_proxy_error(*answer):
            text = f"the proxy gets no HTTP response from {owners[url]} for {url}, and answers {status}"
            report.faults.append(RouteFault(owners[url], UNANSWERED, f"{text} {body.decode().strip()}"))
        else:
            report.answers[url] = status


def _visit(address: str, url: str) -> tuple[int, bytes, bool] | None:
    """Return the status, the start of a server error's body, and whether it has a type; None without a response."""
    parts = urlsplit(url)
    name = example_of(parts.netloc)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # `report` checks the certificates
    try:
        link = socket.create_connection((address, 443), _SECONDS)
    except OSError as error:
        raise HttpsError(f"the proxy does not accept connections on port 443 of {address}: {error}") from error
    try:
        with link, closing(HTTPConnection(name)) as proxy:
            proxy.sock = tls.wrap_socket(link, server_hostname=name)
            proxy.request("GET", parts.path, headers={"User-Agent": "metalswarm"})
            answer = proxy.getresponse()
            body = answer.read(64) if answer.status >= 500 else b""
            return answer.status, body, answer.getheader("Content-Type") is not None
    except (OSError, HTTPException):  # a slow page, or a router that demands a client certificate
        return None
