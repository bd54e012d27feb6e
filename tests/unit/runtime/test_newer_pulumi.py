"""What Pulumi releases after the tested ones expect of a program and a provider."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import grpc
import pytest
from google.protobuf import empty_pb2
from pulumi.runtime.proto import engine_pb2_grpc, provider_pb2, provider_pb2_grpc

from metalswarm.runtime.server.engine import EngineLog
from metalswarm.runtime.server.interceptor import RequestInterceptor
from metalswarm.runtime.server.main import wide_server
from tests.package import CHECKOUT

TOKEN = ("authorization", "Bearer of-this-run")


class RequireToken(grpc.ServerInterceptor):
    """Both ends of Pulumi 3.283 with PULUMI_GRPC_AUTH=require."""

    def intercept_service(self, continuation, details):
        if TOKEN in map(tuple, details.invocation_metadata):
            return continuation(details)
        return grpc.unary_unary_rpc_method_handler(lambda _, call: call.abort(grpc.StatusCode.UNAUTHENTICATED, ""))


@contextmanager
def serving(new_server, add, servicer):
    server = new_server(ThreadPoolExecutor(1), interceptors=[RequireToken()])
    add(servicer, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None)


def test_log_lines_carry_the_token_of_the_run(monkeypatch):
    lines = []

    class Engine(engine_pb2_grpc.EngineServicer):
        def Log(self, request, context):
            lines.append(request.message)
            return empty_pb2.Empty()

    with serving(grpc.server, engine_pb2_grpc.add_EngineServicer_to_server, Engine()) as address:
        monkeypatch.delenv("PULUMI_RPC_TOKEN", raising=False)
        assert not EngineLog(address).warn(None, "without")
        monkeypatch.setenv("PULUMI_RPC_TOKEN", "of-this-run")
        assert EngineLog(address).warn(None, "with")
    assert lines == ["with"]


def test_the_functions_of_the_provider_need_the_token_too():
    calls = []
    interceptor = RequestInterceptor(lambda *_: True, {"count": lambda _: calls.append(1) or {}})
    provider = provider_pb2_grpc.add_ResourceProviderServicer_to_server, provider_pb2_grpc.ResourceProviderServicer()
    with serving(wide_server(1, interceptor), *provider) as address, grpc.insecure_channel(address) as channel:
        invoke, request = (
            provider_pb2_grpc.ResourceProviderStub(channel).Invoke,
            provider_pb2.InvokeRequest(tok="count"),
        )
        with pytest.raises(grpc.RpcError) as refused:
            invoke(request, timeout=30)
        assert (refused.value.code(), calls) == (grpc.StatusCode.UNAUTHENTICATED, [])
        invoke(request, timeout=30, metadata=[TOKEN])
    assert calls == [1]


def test_the_script_of_a_newer_cli_reports_the_exception_of_the_program(tmp_path):
    script = tmp_path / "pulumi-language-python-exec"
    script.write_text(
        f"import site\nsite.addsitedir({str(CHECKOUT / 'tools')!r})\nimport pulumi\n"
        "try:\n    raise ValueError('of the program')\n    import metalswarm\n"
        "except pulumi.runtime.settings._ErrorAlreadyReported:\n    pass\n"
        "except Exception as error:\n    print(error)\n"
    )
    done = subprocess.run([sys.executable, script], capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == ("of the program\n", "")
