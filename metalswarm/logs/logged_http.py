"""An HTTP client whose requests appear in the debug log."""

from typing import Any

import httpx

from metalswarm.logs.debug_log import logged


class LoggedClient(httpx.Client):
    """An `httpx.Client` that knows the name of its host, which the URL of a tunnel does not have."""

    def __init__(self, host: str = "", **options: Any) -> None:
        super().__init__(**options)
        self._host = host

    def send(self, request: httpx.Request, **options: Any) -> httpx.Response:
        with logged("http", self._host or request.url.host, f"{request.method} {request.url.path}") as call:
            response = super().send(request, **options)
            call.result = f"status {response.status_code}"
        return response
