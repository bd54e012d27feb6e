"""A gRPC interceptor that sets the current resource, handles Cancel and makes errors readable."""

import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NoReturn

import grpc
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime.proto import provider_pb2

from metalswarm.errors import Cancelled, MetalError
from metalswarm.masking import masked
from metalswarm.runtime.command.selected import RUN, for_stack
from metalswarm.runtime.provider.partial import guard_partial
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.state_guards import StateGuards
from metalswarm.runtime.server.docker_objects import answer_docker_objects
from metalswarm.runtime.server.unfinished import Unfinished, known_of, trailer

Functions = Mapping[str, Callable[[Mapping[str, Any]], Mapping[str, Any]]]


class RequestInterceptor(grpc.ServerInterceptor):  # type: ignore[misc]
    """A wrapper of the handlers of a dynamic-provider server.

    :param debug: takes a URN and the traceback of an unexpected error.
    :param functions: answers to a program's `invoke`, by token. They take its arguments. The SDK's server has none.
    """

    def __init__(self, debug: Callable[[str | None, str], bool], functions: Functions) -> None:
        self._debug = debug
        self._functions = functions
        self._guards = StateGuards()
        self._running = 0
        self._idle = threading.Condition()

    def wait_idle(self, seconds: float) -> bool:
        """Wait up to `seconds` until no request is handled; return True if that happened."""
        until = time.monotonic() + seconds
        with self._idle:
            return self._idle.wait_for(lambda: self._running == 0, max(0.0, until - time.monotonic()))

    def intercept_service(self, continuation: Any, handler_call_details: Any) -> Any:
        handler = continuation(handler_call_details)
        if handler is None or handler.unary_unary is None:
            return handler
        if handler_call_details.method.endswith("/Cancel"):
            # Set here, because all workers may be busy with waits, and the handler would not run.
            process.session.note_stopped()
            process.session.cancel_event().set()
        method = handler_call_details.method
        behaviour = self._invoke if method.endswith("/Invoke") else handler.unary_unary
        return grpc.unary_unary_rpc_method_handler(
            self._around(answer_docker_objects(method, self._guards.around(method, guard_partial(method, behaviour)))),
            request_deserializer=handler.request_deserializer,
            response_serializer=handler.response_serializer,
        )

    def _invoke(self, request: Any, context: Any) -> Any:
        answer = Struct()
        answer.update(self._functions[request.tok](request.args))
        return provider_pb2.InvokeResponse(**{"return": answer})

    def _around(self, behaviour: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
        def handle(request: Any, context: Any) -> Any:
            urn = getattr(request, "urn", None)
            if urn and not RUN.stack:  # Pulumi has not run the program
                RUN.stack = urn.split(":")[2]
            with self._counted(), process.session.resource(urn):
                try:
                    return _with_masked_failures(behaviour(request, context))
                except NotImplementedError:
                    raise  # the servicer has set the status code of an unsupported method
                except Exception as error:
                    # Newer versions of the SDK replace each error by the plain Exception that `abort` raises.
                    hidden = error.__context__ if type(error) is Exception else None
                    self._abort(hidden or error, request, context)

        return handle

    def _abort(self, raised: BaseException, request: Any, context: Any) -> NoReturn:
        error = raised.cause if isinstance(raised, Unfinished) else raised
        if not isinstance(error, MetalError):
            trace = "".join(traceback.format_exception(error))
            self._debug(process.session.current_urn(), masked(trace))
        # For UNKNOWN and INTERNAL the engine warns that the resource's state may be corrupt.
        code = grpc.StatusCode.CANCELLED if isinstance(error, Cancelled) else grpc.StatusCode.FAILED_PRECONDITION
        text = masked(error_text(error))
        if urn := process.session.current_urn():
            text = for_stack(text, urn.split(":")[2])
        if isinstance(raised, Unfinished):
            # Until the run ends, the engine shows only the first line of its own message: "1 error occurred:".
            process.session.progress(text.partition("\n")[0])
            known = known_of(request)
            known.update(raised.outputs)
            context.set_trailing_metadata(trailer(code.value[0], text, raised.id_, known))
        context.abort(code, text)
        raise AssertionError("abort always raises")

    @contextmanager
    def _counted(self) -> Iterator[None]:
        with self._idle:
            self._running += 1
        try:
            yield
        finally:
            with self._idle:
                self._running -= 1
                self._idle.notify_all()


def _with_masked_failures(answer: Any) -> Any:
    if isinstance(answer, provider_pb2.CheckResponse):
        for failure in answer.failures:
            failure.reason = masked(failure.reason)
    return answer


def error_text(error: BaseException) -> str:
    """Return the message of a Metalswarm error, or type, message and source line of any other error."""
    if isinstance(error, MetalError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    where = f"\n  at: {frames[-1].filename}:{frames[-1].lineno} in {frames[-1].name}" if frames else ""
    text = str(error) or "no message"
    return f"unexpected {type(error).__name__}: {text}{where}\n  next: run again with --debug for the traceback"
