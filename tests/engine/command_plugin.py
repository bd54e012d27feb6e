"""A plugin `command`, asked as the Pulumi engine asks it."""

import subprocess
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import empty_pb2, json_format
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime.proto import engine_pb2_grpc, provider_pb2, provider_pb2_grpc

from tests.engine.project import CHECKOUT

STAND_IN = CHECKOUT / "tools" / "command" / "pulumi-resource-command"
UNKNOWN = "04da6b54-80e4-46f7-96ec-b56ff0331ba9"
_SIGNATURE = "4dabf18193072939515e22adb298388d"


def secret(value: Any) -> dict[str, Any]:
    """Mark a value as secret, as the engine does."""
    return {_SIGNATURE: "1b47061264138c4ac30d75fd1eb44270", "value": value}


class _Engine(engine_pb2_grpc.EngineServicer):
    def __init__(self) -> None:
        self.lines: list[str] = []

    def Log(self, request: Any, context: Any) -> Any:
        self.lines.append(request.message.strip())
        return empty_pb2.Empty()


class CommandPlugin:
    """Operations of one resource.

    :ivar lines: what the plugin has logged.
    """

    def __init__(self, stub: provider_pb2_grpc.ResourceProviderStub, lines: list[str]) -> None:
        self.stub, self.lines = stub, lines

    def check(self, kind: str, inputs: Mapping[str, Any]) -> tuple[Struct, set[str]]:
        """Return the checked inputs and the properties that are refused."""
        answer = self.stub.Check(provider_pb2.CheckRequest(urn=_urn(kind), news=_struct(inputs)))
        return answer.inputs, {failure.property for failure in answer.failures}

    def create(self, kind: str, inputs: Mapping[str, Any], *, preview: bool = False) -> dict[str, Any]:
        """Return the outputs of a new resource."""
        checked, refused = self.check(kind, inputs)
        assert not refused
        request = provider_pb2.CreateRequest(urn=_urn(kind), properties=checked, preview=preview)
        answer = self.stub.Create(request)
        assert answer.id
        return json_format.MessageToDict(answer.properties)

    def diff(self, kind: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, str]:
        """Return the changed paths, each with the kind of its change."""
        olds, news = self.check(kind, old)[0], self.check(kind, new)[0]
        answer = self.stub.Diff(provider_pb2.DiffRequest(urn=_urn(kind), olds=olds, old_inputs=olds, news=news))
        assert bool(answer.diffs) == (answer.changes == answer.DIFF_SOME)
        return {path: provider_pb2.PropertyDiff.Kind.Name(one.kind) for path, one in answer.detailedDiff.items()}

    def update(
        self, kind: str, outputs: Mapping[str, Any], inputs: Mapping[str, Any], *, preview: bool = False
    ) -> dict[str, Any]:
        news = self.check(kind, inputs)[0]
        request = provider_pb2.UpdateRequest(urn=_urn(kind), olds=_struct(outputs), news=news, preview=preview)
        return json_format.MessageToDict(self.stub.Update(request).properties)

    def delete(self, kind: str, outputs: Mapping[str, Any]) -> None:
        self.stub.Delete(provider_pb2.DeleteRequest(urn=_urn(kind), properties=_struct(outputs)))


@contextmanager
def started_plugin(path: Path) -> Iterator[CommandPlugin]:
    """Start a plugin with an engine that only logs."""
    log = _Engine()
    engine = grpc.server(ThreadPoolExecutor(4))
    engine_pb2_grpc.add_EngineServicer_to_server(log, engine)
    address = f"127.0.0.1:{engine.add_insecure_port('127.0.0.1:0')}"
    engine.start()
    with subprocess.Popen([path, address], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            with grpc.insecure_channel(f"127.0.0.1:{int(process.stdout.readline())}") as channel:
                stub = provider_pb2_grpc.ResourceProviderStub(channel)
                stub.Configure(provider_pb2.ConfigureRequest(acceptSecrets=True, acceptResources=True))
                yield CommandPlugin(stub, log.lines)
        finally:
            process.terminate()
            process.wait(10)
            engine.stop(None)


def _urn(kind: str) -> str:
    return f"urn:pulumi:dev::probe::command:{kind}:Command::one"


def _struct(values: Mapping[str, Any]) -> Struct:
    made = Struct()
    made.update(values)
    return made
