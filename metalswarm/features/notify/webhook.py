"""Requests to the webhook and to the heartbeat's URL. No error has a URL in it. Runs on hosts."""

from __future__ import annotations

import base64
import html
import json
import sys
from collections.abc import Sequence
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.parse import unquote, urlsplit
from urllib.request import HTTPRedirectHandler, Request, build_opener

LINES_PER_POST = 8
"""These fit into the 4096 bytes of a message of ntfy."""


class Undelivered(Exception):
    """A URL has not accepted a request."""


class _NoRedirects(HTTPRedirectHandler):
    """A redirect would turn the POST into a GET, which succeeds without the message."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


def post(url: str, lines: Sequence[str]) -> None:
    """Send one message. Slack shows `text`, and the headers make ntfy show `message` in place of the whole body."""
    message = "\n".join(lines)
    body = json.dumps({"text": html.escape(message, quote=False), "message": message}).encode()
    _send(url, body, {"Content-Type": "application/json", "X-Template": "yes", "X-Message": "{{.message}}"})


def ping(url: str) -> None:
    _send(url, None, {})


def _send(url: str, body: bytes | None, headers: dict[str, str]) -> None:
    parts = urlsplit(url)
    login, _, server = parts.netloc.rpartition("@")
    request = Request(parts._replace(netloc=server).geturl(), body, {"User-Agent": "metalswarm", **headers})
    if login:
        request.add_header("Authorization", f"Basic {base64.b64encode(unquote(login).encode()).decode()}")
    try:
        build_opener(_NoRedirects).open(request, timeout=10).close()
    except HTTPError as error:
        error.close()
        raise Undelivered(f"HTTP status {error.code}") from None
    except URLError as error:
        raise Undelivered(str(error.reason)) from None
    except (OSError, HTTPException, ValueError) as error:
        raise Undelivered(type(error).__name__) from None


if __name__ == "__main__":  # the test message is the argument, and the URL is on standard input
    try:
        post(sys.stdin.read(), sys.argv[1:])
    except Undelivered as refusal:
        sys.stdout.write(str(refusal))
