from concurrent.futures import ThreadPoolExecutor
from queue import Queue

import grpc
import pytest
from pulumi.runtime import mocks, settings
from pulumi.runtime.proto import provider_pb2, resource_pb2_grpc

from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.program.provider_start import program_lock, start_provider
from metalswarm.runtime.server import LOAD


@pytest.fixture
def configured(monkeypatch):
    monkeypatch.setattr(RUN, "stack", RUN.stack)
    before = settings.SETTINGS.monitor, settings.SETTINGS.dry_run
    yield settings.SETTINGS
    settings.SETTINGS.monitor, settings.SETTINGS.dry_run = before


@pytest.fixture
def engine(configured):
    """Engine that notes each call of a provider function, and never answers before the test reads the note."""
    calls, read = Queue(), Queue()

    class Monitor(resource_pb2_grpc.ResourceMonitorServicer):
        def Invoke(self, request, context):
            calls.put((request.tok, dict(request.args)))
            read.get(timeout=10)
            return provider_pb2.InvokeResponse()

    server = grpc.server(ThreadPoolExecutor(1))
    resource_pb2_grpc.add_ResourceMonitorServicer_to_server(Monitor(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        configured.monitor = resource_pb2_grpc.ResourceMonitorStub(channel)
        yield calls
        read.put(None)
    server.stop(None)


@pytest.mark.parametrize("preview", [True, False])
def test_the_program_starts_the_provider_without_waiting_for_it(configured, engine, preview):
    configured.dry_run = preview
    start_provider()
    owner = f"{configured.project}/{configured.stack}"
    assert engine.get(timeout=10) == (LOAD, {"owner": owner, "preview": preview, "lock": str(program_lock())})


def test_the_mocks_of_a_users_test_see_no_more_calls(configured):
    class Mocks(mocks.Mocks):
        def call(self, args):
            raise AssertionError(args.token)

        def new_resource(self, args):
            raise AssertionError(args.name)

    configured.monitor = mocks.MockMonitor(Mocks())
    start_provider()
