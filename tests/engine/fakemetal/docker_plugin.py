"""Stand-in for the official plugin of pulumi-docker, which has to be downloaded.

It asks the engine when it is configured, also in a preview, as the official one does (pulumi/pulumi-docker,
provider/provider.go), and creates and deletes objects through the same address.
"""

import os
import signal
import ssl
import sys
import tempfile
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import httpx
from google.protobuf import empty_pb2
from google.protobuf.json_format import MessageToDict
from pulumi.runtime.proto import plugin_pb2, provider_pb2, provider_pb2_grpc

_KINDS = {"Network": "networks", "Secret": "secrets", "ServiceConfig": "configs", "Service": "services"}


def write_launcher(folder: Path) -> None:
    """Write the program that the engine finds on PATH."""
    folder.mkdir()
    launcher = folder / "pulumi-resource-docker"
    launcher.write_text(f"#!/bin/sh\nexec {sys.executable} {__file__}\n")
    launcher.chmod(0o755)


class Plugin(provider_pb2_grpc.ResourceProviderServicer):
    def GetPluginInfo(self, request: Any, context: Any) -> Any:
        return plugin_pb2.PluginInfo(version="5.2.0")

    def CheckConfig(self, request: Any, context: Any) -> Any:
        return provider_pb2.CheckResponse(inputs=request.news)

    def DiffConfig(self, request: Any, context: Any) -> Any:
        return provider_pb2.DiffResponse()

    def Configure(self, request: Any, context: Any) -> Any:
        self._engine = _client({key.rpartition(":")[2]: value for key, value in request.variables.items()})
        self._call("HEAD", "/_ping", context)
        return provider_pb2.ConfigureResponse(supportsPreview=True)

    def Check(self, request: Any, context: Any) -> Any:
        return provider_pb2.CheckResponse(inputs=request.news)

    def Diff(self, request: Any, context: Any) -> Any:
        old, new = MessageToDict(request.old_inputs), MessageToDict(request.news)
        changed = sorted(key for key in {*old, *new} if old.get(key) != new.get(key))
        replaces = [] if request.urn.split("::")[2].endswith(":Service") else changed
        kind = provider_pb2.DiffResponse.DIFF_SOME if changed else provider_pb2.DiffResponse.DIFF_NONE
        return provider_pb2.DiffResponse(changes=kind, replaces=replaces, diffs=changed)

    def Create(self, request: Any, context: Any) -> Any:
        if request.preview:
            return provider_pb2.CreateResponse(properties=request.properties)
        made = self._call("POST", f"/{self._kind(request)}/create", context, {"Name": request.properties["name"]})
        return provider_pb2.CreateResponse(id=made.json()["ID"], properties=request.properties)

    def Update(self, request: Any, context: Any) -> Any:
        if not request.preview:
            self._call("POST", f"/{self._kind(request)}/{request.id}/update", context, {"Name": request.news["name"]})
        return provider_pb2.UpdateResponse(properties=request.news)

    def Delete(self, request: Any, context: Any) -> Any:
        self._call("DELETE", f"/{self._kind(request)}/{request.id}", context)
        return empty_pb2.Empty()

    def Cancel(self, request: Any, context: Any) -> Any:
        return empty_pb2.Empty()

    @staticmethod
    def _kind(request: Any) -> str:
        return _KINDS[request.urn.split("::")[2].split(":")[-1]]

    def _call(self, method: str, path: str, context: Any, body: Any = None) -> httpx.Response:
        try:
            answer = self._engine.request(method, path, json=body)
        except httpx.HTTPError as error:
            context.abort(grpc.StatusCode.UNKNOWN, f"failed to connect to any docker daemon ({error})")
        if answer.is_error:
            context.abort(grpc.StatusCode.UNKNOWN, f"Error response from daemon: {answer.json()['message']}")
        return answer


def _client(config: Mapping[str, str]) -> httpx.Client:
    """Return a client for the address and the certificates in the provider's configuration."""
    if "certPath" in config:
        files = {f"{name}Material": Path(config["certPath"], f"{name}.pem") for name in ("ca", "cert", "key")}
        config = {**config, **{key: path.read_text() for key, path in files.items()}}
    trusted = ssl.create_default_context(cadata=config["caMaterial"])
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(config["certMaterial"] + config["keyMaterial"])
        file.flush()
        trusted.load_cert_chain(file.name)
    return httpx.Client(
        verify=trusted, base_url=config["host"].replace("tcp://", "https://"), timeout=60, trust_env=False
    )


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: os._exit(0))
    server = grpc.server(ThreadPoolExecutor(16))
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(Plugin(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)
    engine = os.getppid()
    while os.getppid() == engine:
        threading.Event().wait(0.5)
