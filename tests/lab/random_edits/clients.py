"""Clients of the shop. Like a load balancer, each one tries all hosts, and none uses Docker or Metalswarm."""

import socket
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from tests.lab.random_edits.edits import PORTS

_PAUSE = 0.1


def _exchange(address: str, port: int, request: bytes) -> bytes:
    """Return all that the server sends; nothing after an error."""
    try:
        # The kernel accepts a connection at once, however busy the machine is.
        with socket.create_connection((address, port), timeout=0.3) as connection:
            connection.settimeout(5)
            connection.sendall(request)
            return connection.makefile("rb").read()
    except OSError:
        return b""


class Clients:
    """One client appends numbered rows to the database, and others poll the web services.

    :ivar acknowledged: rows that the database has confirmed.
    :ivar down: seconds without an answer from any host, by service.
    """

    def __init__(self, addresses: Mapping[str, str]) -> None:
        self._addresses = addresses
        self._number = 0
        self.acknowledged: list[int] = []
        self.down = dict.fromkeys(PORTS, 0.0)

    def serving(self, service: str) -> list[str]:
        """Return the hosts on which a service answers."""
        return [host for host in self._addresses if self._answers(service, host)]

    def lost(self) -> list[int]:
        """Return the acknowledged rows that the database does not have."""
        expected = list(self.acknowledged)
        (host,) = self.serving("shop_db")
        rows = {int(word) for word in self._redis(host, "LRANGE rows 0 -1").split() if word.isdigit()}
        return [row for row in expected if row not in rows]

    @contextmanager
    def running(self) -> Iterator[None]:
        stop = threading.Event()
        requests = {name: lambda host, name=name: self._answers(name, host) for name in PORTS}
        requests["shop_db"] = self._write
        threads = [threading.Thread(target=self._poll, args=(*each, stop)) for each in requests.items()]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()

    def _poll(self, service: str, request: Callable[[str], bool], stop: threading.Event) -> None:
        hosts = list(self._addresses)
        while not stop.is_set():
            began = time.monotonic()
            # Twice, because a task may start on a host that was just tried, before the last other one stops.
            found = next((host for host in hosts * 2 if request(host)), None)
            stop.wait(_PAUSE)
            if found:
                hosts.sort(key=lambda host: host != found)
            else:
                self.down[service] += time.monotonic() - began

    def _answers(self, service: str, host: str) -> bool:
        if service == "shop_db":
            return self._redis(host, "PING").startswith(b"+PONG")
        return _exchange(self._addresses[host], PORTS[service], b"GET / HTTP/1.0\r\n\r\n").startswith(b"HTTP/")

    def _write(self, host: str) -> bool:
        self._number += 1
        if done := self._redis(host, f"RPUSH rows {self._number}").startswith(b":"):
            self.acknowledged.append(self._number)
        return done

    def _redis(self, host: str, command: str) -> bytes:
        return _exchange(self._addresses[host], PORTS["shop_db"], f"{command}\r\nQUIT\r\n".encode())
