"""A program's components registered without an engine: every resource with its inputs, edges and options."""

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from unittest import mock

import pulumi
from pulumi import _types
from pulumi.dynamic import dynamic
from pulumi.runtime import resource, rpc
from pulumi.runtime.mocks import MockMonitor, MockResourceArgs, Mocks, set_mocks
from pulumi.runtime.proto import source_pb2

from metalswarm.components.internal.fleet import build_fleet
from metalswarm.runtime.program import sdk
from metalswarm.settings.spec import Fleet


@dataclass(frozen=True)
class Registered:
    """One resource as the engine is told of it. Resources are named `Type name`.

    :ivar inputs: as sent; the serialised provider left out.
    :ivar edges: by input, the resources it comes from.
    :ivar after: every resource that it waits for, edges among them.
    """

    inputs: dict[str, Any]
    edges: dict[str, list[str]]
    after: list[str]
    parent: str
    protect: bool
    custom: bool


@dataclass
class _Monitor(MockMonitor):
    seen: dict[str, Registered] = field(default_factory=dict)

    def __post_init__(self) -> None:
        super().__init__(Echo())
        self.guard = threading.Lock()

    def RegisterResource(self, request: Any) -> Any:
        answer = super().RegisterResource(request)
        inputs = rpc.deserialize_properties(request.object)
        inputs.pop("__provider", None)
        edges = {
            key: sorted({_name(urn) for urn in dependency.urns})
            for key, dependency in request.propertyDependencies.items()
            if dependency.urns
        }
        with self.guard:
            self.seen[_name(answer.urn)] = Registered(
                inputs=inputs,
                edges=edges,
                after=sorted({_name(urn) for urn in request.dependencies}),
                parent=_name(request.parent) if request.parent else "",
                protect=request.protect,
                custom=request.custom,
            )
        return answer


class Echo(Mocks):
    """Gives every resource an id that tells whose it is, and HostReady the one output that others take."""

    def call(self, args: Any) -> Any:
        raise AssertionError(f"a component called {args.token}")

    def new_resource(self, args: MockResourceArgs) -> tuple[str | None, dict[str, Any]]:
        link = args.typ.split(":")[-1]
        more = {"host_key": f"key of {args.name}"} if link == "HostReady" else {}
        return f"{link} {args.name}", {**args.inputs, **more}


def register(fleet: Fleet) -> dict[str, Registered]:
    """Register every component of `fleet`; what the engine was told, by `Type name`."""
    monitor = _Monitor()
    with event_loop() as loop, _trimmed():
        # Each further thread would start a loop of its own, and then wait for the interpreter's lock.
        loop.set_default_executor(ThreadPoolExecutor(1))
        set_mocks(monitor.mocks, project="shop", stack="prod", preview=False, monitor=monitor)

        async def program() -> None:
            await pulumi.runtime.stack.run_pulumi_func(lambda: build_fleet(fleet))

        loop.run_until_complete(program())
    monitor.seen.pop("Stack shop-prod", None)
    return dict(sorted(monitor.seen.items()))


_resource_types = cache(_types.resource_types)
_serialize_provider = dynamic.serialize_provider
_serialized: dict[tuple[type, str], str] = {}


def _serialized_once(provider: dynamic.ResourceProvider) -> str:
    if (key := (type(provider), repr(vars(provider)))) not in _serialized:
        _serialized[key] = _serialize_provider(provider)
    return _serialized[key]


@contextmanager
def _trimmed() -> Iterator[None]:
    """Drop the SDK's debug lines as the program does, and keep the SDK from reading pytest's deep call stack."""
    with (
        mock.patch.object(pulumi.log, "debug", pulumi.log.debug),
        mock.patch.object(resource, "_get_stack_trace", source_pb2.StackTrace),
        # The SDK computes these for each resource, although they depend only on its class.
        mock.patch.object(_types, "resource_types", _resource_types),
        mock.patch.object(dynamic, "serialize_provider", _serialized_once),
    ):
        sdk.trim({})
        yield


@contextmanager
def event_loop() -> Iterator[asyncio.AbstractEventLoop]:
    """A loop of its own, so that nothing of one registration is left for the next."""
    pulumi.runtime.reset_options()  # an earlier test may have made outputs on another loop
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    try:
        yield loop
    finally:
        pulumi.runtime.reset_options()
        asyncio.set_event_loop(None)
        loop.close()


def _name(urn: str) -> str:
    _, _, kind, name = urn.split("::")
    return f"{kind.split('$')[-1].split(':')[-1]} {name}"
