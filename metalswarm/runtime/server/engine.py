"""Log messages to the Pulumi engine."""

import os
import threading

import grpc
from pulumi.runtime.proto import engine_pb2, engine_pb2_grpc

_TIMEOUT = 2.0


class EngineLog:
    """A connection to the engine's log. Its methods never raise, because a lost line must not fail an operation.

    :param address: `host:port` from the command line.
    """

    def __init__(self, address: str) -> None:
        self._address = address
        # From Pulumi 3.283, the engine may require the token that it gives to its plugins.
        token = os.environ.get("PULUMI_RPC_TOKEN")
        self._metadata = (("authorization", f"Bearer {token}"),) if token else ()
        self._lock = threading.Lock()
        self._stub: engine_pb2_grpc.EngineStub | None = None

    def progress(self, urn: str | None, line: str) -> bool:
        """Show `line` on the resource while an operation runs; return False if the engine did not accept the line."""
        return self._log(engine_pb2.LogSeverity.INFO, urn, line, ephemeral=True)

    def warn(self, urn: str | None, line: str) -> bool:
        """Add `line` to the resource's warnings; return False if the engine did not accept the line."""
        return self._log(engine_pb2.LogSeverity.WARNING, urn, line, ephemeral=False)

    def debug(self, urn: str | None, text: str) -> bool:
        """Log `text` for `--debug`; return False if the engine did not accept the text."""
        return self._log(engine_pb2.LogSeverity.DEBUG, urn, text, ephemeral=False)

    def _log(
        self, severity: engine_pb2.LogSeverity.ValueType, urn: str | None, message: str, *, ephemeral: bool
    ) -> bool:
        request = engine_pb2.LogRequest(severity=severity, urn=urn or "", message=message, ephemeral=ephemeral)
        try:
            self._connected().Log(request, timeout=_TIMEOUT, metadata=self._metadata)
        except grpc.RpcError, ValueError:
            return False
        return True

    def _connected(self) -> engine_pb2_grpc.EngineStub:
        with self._lock:
            if self._stub is None:
                self._stub = engine_pb2_grpc.EngineStub(grpc.insecure_channel(self._address))
            return self._stub
