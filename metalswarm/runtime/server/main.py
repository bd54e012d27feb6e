"""The provider server, started with `python -m metalswarm.providers.server ENGINE`.

The SDK's server handles 4 requests at a time, ignores Cancel and shows raw exceptions. Its module starts serving on
import. So `grpc.server` is wrapped first, to add more workers and an interceptor.
"""

import json
import os
import runpy
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc

from metalswarm.errors import PlanRefused, SettingsError
from metalswarm.logs.debug_log import start_debug_log
from metalswarm.runtime.command.selected import RUN
from metalswarm.runtime.provider.destroying import look_at_clusters
from metalswarm.runtime.provider.presence import follow_program
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.stack_state import read_built
from metalswarm.runtime.provider.state_guards import check_stored_resources
from metalswarm.runtime.server import CONTENTS, DESTROY, LOAD, SECRECY, SETTINGS, SUMMARY
from metalswarm.runtime.server.ending import Ending
from metalswarm.runtime.server.engine import EngineLog
from metalswarm.runtime.server.interceptor import RequestInterceptor
from metalswarm.settings.codec import decode
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.stored.migrations.provider_names import accept_former_names

_WORKERS = 256


def workers(environment: str | None) -> int:
    """Return the number of requests that are handled at a time.

    :param environment: value of METALSWARM_WORKERS, if set.
    :raises ValueError: the value is not a positive number.
    """
    count = int(environment) if environment else _WORKERS
    if count < 1:
        raise ValueError(f"METALSWARM_WORKERS={environment}: must be a positive number, e.g. {_WORKERS}")
    return count


def wide_server(count: int, interceptor: RequestInterceptor) -> Callable[..., Any]:
    """Return a replacement for `grpc.server` with this many workers and one more interceptor."""
    stock_server = grpc.server

    def server(pool: Executor, *args: Any, interceptors: Sequence[Any] = (), **options: Any) -> Any:
        pool.shutdown()
        wide = ThreadPoolExecutor(count, thread_name_prefix="operation")
        # Those of the SDK come first, because they reject a call without the run's token.
        return stock_server(wide, *args, interceptors=(*interceptors, interceptor), **options)

    return server


def _summary(log: EngineLog, owner: str) -> dict[str, Any]:
    report = process.preview.report(read_built(owner), is_update=process.has_registered())
    report = report.masked()
    log.debug(None, report.message())  # `metalswarm plan` reads it in the events of the engine
    return {"lines": list(report.lines)}


def _is_destroy(given: Mapping[str, Any]) -> dict[str, Any]:
    if not process.is_destroy():
        return {"destroys": False}
    try:
        check_stored_resources(str(given["owner"]), str(given["stack"]))
    except PlanRefused as error:
        return {"destroys": True, "refusal": str(error)}
    return {"destroys": True}


def _contents(given: Mapping[str, Any]) -> dict[str, Any]:
    return {} if process.is_idle() else look_at_clusters(str(given["owner"]))


def _load(given: Mapping[str, Any]) -> dict[str, Any]:
    RUN.stack = str(given["owner"]).rpartition("/")[2]
    follow_program(process.session, Path(given["lock"]))
    if not given["preview"]:
        process.load_clients("metalswarm.swarm.contents")
        process.load_clients("metalswarm.settings.load")
    return {}


def _take_settings(given: Mapping[str, Any]) -> dict[str, Any]:
    process.take_settings(str(given["fleet"]))
    return {}


def _take_secrecy(given: Mapping[str, Any]) -> dict[str, Any]:
    process.session.keep_secret(decode(Secrecy, json.loads(given["secrecy"])))
    return {}


def main() -> None:
    """Prepare the process and serve until it is stopped."""
    count = workers(os.environ.get("METALSWARM_WORKERS"))
    try:
        start_debug_log()
    except SettingsError as error:
        sys.exit(str(error))
    # The project may have dynamic providers of its own. They come last, so that none replaces a module of Python.
    sys.path.append(str(Path.cwd()))
    log = EngineLog(sys.argv[-1])
    functions = {
        CONTENTS: _contents,
        DESTROY: _is_destroy,
        LOAD: _load,
        SECRECY: _take_secrecy,
        SETTINGS: _take_settings,
        SUMMARY: lambda given: _summary(log, str(given["owner"])),
    }
    interceptor = RequestInterceptor(log.debug, functions)
    ending = Ending(interceptor.wait_idle)
    # The command line of httpx, whose imports take longer than those of its client.
    sys.modules["httpx._main"] = None  # type: ignore[assignment]
    grpc.server = wide_server(count, interceptor)
    accept_former_names()
    process.session.serve_with(log.progress, log.warn)
    ending.on_signals()
    ending.with_engine()
    runpy.run_module("pulumi.dynamic", run_name="__main__", alter_sys=True)
