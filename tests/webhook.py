"""A receiver for the messages and heartbeats of `notify`."""

import json
import threading
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.waiting import wait_for


@dataclass(frozen=True)
class Post:
    headers: Message
    body: dict[str, str]


class Webhook:
    """Listens while its `with` block runs.

    :param address: for hosts of a lab, `lab.spec.mirror_address`.
    :ivar status: of its answers to messages. Only those with 200 are kept.
    """

    TOKEN = "T0-webhook-token"

    def __init__(self, address: str = "127.0.0.1") -> None:
        self.posts: list[Post] = []
        self.status, self.heartbeats, self.refused = 200, 0, 0
        self._server = ThreadingHTTPServer((address, 0), _Handler)
        self._server.webhook = self
        self.url = f"http://{address}:{self._server.server_port}/{self.TOKEN}"

    def __enter__(self) -> Webhook:
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    @property
    def lines(self) -> list[str]:
        return [line for post in self.posts for line in post.body["message"].splitlines()]

    def await_line(self, *parts: str, seconds: float = 180) -> None:
        """Wait for a line that has all these texts."""

        def has_come() -> bool:
            return any(all(part in line for part in parts) for line in self.lines)

        wait_for(f"the webhook gets {parts}", has_come, seconds=seconds)


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        webhook, body = self.server.webhook, self.rfile.read(int(self.headers["Content-Length"]))
        status = webhook.status
        if status == 200:
            webhook.posts.append(Post(self.headers, json.loads(body)))
        else:
            webhook.refused += 1
        self._answer(status)

    def do_GET(self) -> None:
        self.server.webhook.heartbeats += 1
        self._answer(200)

    def _answer(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Location", "/moved")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass
