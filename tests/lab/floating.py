"""A floating address in a lab, and its clients. The lab's mirror has the packages."""

import socket
import ssl
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any

from tests.lab.stack import LabStack
from tests.waiting import wait_for


def add_floating(stack: LabStack, last_byte: int = 100, **keys: Any) -> str:
    """Give the cluster `blue` a floating address in the lab's network, and return it."""
    address = str(stack.lab.spec.subnet[last_byte])
    stack.fleet["clusters"]["blue"]["floating"] = {"address": address, **keys}
    return address


def holders(stack: LabStack, *hosts: str) -> list[str]:
    address = stack.fleet["clusters"]["blue"]["floating"]["address"]
    return [host for host in hosts if stack.ssh(host, f"ip -o address show to {address}")]


@contextmanager
def drained(stack: LabStack, host: str) -> Iterator[None]:
    """Edit the stack file, so that one host of the pool `web` is drained and can still hold the address."""
    pools, floating = stack.fleet["pools"], stack.fleet["clusters"]["blue"]["floating"]
    web = pools["web"]
    pools["web"] = web | {"hosts": [one for one in web["hosts"] if one != host]}
    pools["drained"], floating["pools"] = web | {"hosts": [host], "availability": "drain"}, ["web", "drained"]
    try:
        yield
    finally:
        del pools["drained"]
        pools["web"], floating["pools"] = web, ["web"]


def request(
    address: str, port: int, path: str = "/", tls: ssl.SSLContext | None = None, lasts: float = 0, timeout: float = 20
) -> str:
    """Send one request on a new connection. Return its error, or an empty string.

    :param lasts: pause in the middle of the request.
    """
    try:
        with ExitStack() as opened:
            link = opened.enter_context(socket.create_connection((address, port), timeout))
            link = opened.enter_context(tls.wrap_socket(link, server_hostname=address)) if tls else link
            link.sendall(f"GET {path} HTTP/1.0\r\n".encode())
            time.sleep(lasts)
            link.sendall(b"\r\n")
            answer = b"".join(iter(lambda: link.recv(4096), b""))
    except OSError as error:
        return f"{time.strftime('%X')} {error!r}"
    return "" if answer[8:13] == b" 200 " else f"{time.strftime('%X')} {answer[:40]!r}"


@contextmanager
def no_failed_request(
    address: str, port: int, path: str = "/", tls: ssl.SSLContext | None = None, every: float = 0.1
) -> Iterator[None]:
    """Poll without retries. Five requests are always in progress, so each handover meets open connections."""
    wait_for(f"{address}:{port} answers", lambda: not request(address, port, path, tls), seconds=60)
    done, sent = threading.Event(), []
    with ThreadPoolExecutor(200) as threads:

        def poll() -> None:
            while not done.wait(every):
                sent.append(threads.submit(request, address, port, path, tls, 5 * every))

        polling = threads.submit(poll)
        try:
            yield
        finally:
            done.set()
            polling.result()
    failed = [error for one in sent if (error := one.result())]
    assert sent
    assert not failed, f"{len(failed)} of {len(sent)} requests to port {port} failed: {failed[:20]}"
