"""Python language host for a Pulumi CLI that was built from its Go module, which does not contain one.

Like the official host, it runs each program in a child process with Pulumi's own script.
"""

from __future__ import annotations

import json
import os
import select
import shlex
import shutil
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen, TimeoutExpired
from types import ModuleType
from typing import TYPE_CHECKING, Any

import grpc
from google.protobuf import empty_pb2


def _protocol(name: str) -> ModuleType:
    """Import a generated module of the SDK without the rest of it, which would delay every program."""
    sdk = find_spec("pulumi")
    if sdk is None or sdk.origin is None:
        raise ModuleNotFoundError("pulumi")
    package = sys.modules.setdefault("protocol", ModuleType("protocol"))
    package.__path__ = [str(Path(sdk.origin).parent / "runtime" / "proto")]
    return import_module(f"protocol.{name}")


if TYPE_CHECKING:
    from pulumi.runtime.proto import language_pb2, language_pb2_grpc, plugin_pb2
else:
    language_pb2, language_pb2_grpc, plugin_pb2 = map(_protocol, ("language_pb2", "language_pb2_grpc", "plugin_pb2"))

_WORKERS = 4
# Exit code of a program that has reported its error.
_REPORTED = 32
# Seconds for which a program may outlive its engine. Lab tests check that ours end sooner by themselves.
_GRACE = 15


class LanguageHost(language_pb2_grpc.LanguageRuntimeServicer):
    """Server for the program in the request's folder.

    :param script: path of `pulumi-language-python-exec`.
    :param engine: address of the engine, as given on the command line.
    """

    def __init__(self, script: str, engine: str) -> None:
        self._script, self._engine = script, engine
        self._programs: list[Popen[bytes]] = []

    def end_programs(self) -> None:
        """Kill the programs that do not end by themselves."""
        for program in self._programs:
            try:
                program.wait(_GRACE)
            except TimeoutExpired:
                program.kill()

    def Run(self, request: Any, context: Any) -> Any:
        variables = {
            **os.environ,
            "PULUMI_CONFIG": json.dumps(dict(request.config)),
            "PULUMI_CONFIG_SECRET_KEYS": json.dumps(list(request.configSecretKeys)),
        }
        python = "python3"
        if name := dict(request.info.options).get("virtualenv"):
            environment = Path(request.info.root_directory, name)
            python = str(environment / "bin" / "python")
            variables |= {"VIRTUAL_ENV": str(environment), "PATH": f"{environment / 'bin'}:{variables['PATH']}"}
        flags = {
            "monitor": request.monitor_address,
            "engine": self._engine,
            "project": request.project,
            "root_directory": request.info.root_directory,
            "stack": request.stack,
            "pwd": request.info.program_directory,
            "dry_run": str(request.dryRun).lower(),
            "parallel": str(request.parallel),
            "organization": request.organization,
        }
        words = [word for flag, value in flags.items() if value for word in (f"--{flag}", value)]
        command = [python, "-u", self._script, *words, request.info.entry_point or ".", *request.args]
        try:
            program = Popen(command, env=variables, stdin=DEVNULL)
        except OSError as error:
            return language_pb2.RunResponse(error=f"cannot start {python}: {str(error.strerror).lower()}")
        self._programs.append(program)
        code = program.wait()
        if code in (0, _REPORTED):
            return language_pb2.RunResponse(bail=code == _REPORTED)
        return language_pb2.RunResponse(error=f"program exited with non-zero exit code: {max(code, -1)}")

    def Cancel(self, request: Any, context: Any) -> Any:
        for program in self._programs:
            program.send_signal(signal.SIGINT)
        return empty_pb2.Empty()

    def Handshake(self, request: Any, context: Any) -> Any:
        if request.engine_address:
            self._engine = request.engine_address
        return language_pb2.LanguageHandshakeResponse()

    def GetPluginInfo(self, request: Any, context: Any) -> Any:
        return plugin_pb2.PluginInfo()

    def GetRequiredPlugins(self, request: Any, context: Any) -> Any:
        """Name the built-in provider, which needs no download. The real host names `command` and `docker`.

        Without any, the engine takes the versions of default providers from the state, and may start a second server.
        """
        return language_pb2.GetRequiredPluginsResponse(plugins=[{"name": "pulumi", "kind": "resource"}])

    def InstallDependencies(self, request: Any, context: Any) -> Iterator[Any]:
        """Install requirements.txt into the environment that Pulumi.yaml names, and make a missing one."""
        folder = Path(request.info.root_directory)
        environment = folder / dict(request.info.options).get("virtualenv", ".venv")
        python = environment / "bin" / "python"
        install = [str(python), "-m", "pip", "install", "--requirement", "requirements.txt"]
        interpreter = os.environ.get("PULUMI_PYTHON_CMD") or "python3"  # as the real host chooses it
        make = [] if python.exists() else [[interpreter, "-m", "venv", str(environment)]]
        complete = False
        try:
            for command in [*make, install]:
                with Popen(command, cwd=folder, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT) as process:
                    for line in process.stdout or ():
                        yield language_pb2.InstallDependenciesResponse(stdout=line)
                if process.returncode:
                    context.abort(grpc.StatusCode.INTERNAL, f"`{shlex.join(command)}` failed, see above")
            complete = True
        finally:
            if make and not complete:
                # The next host would start in it, without its packages.
                shutil.rmtree(environment, ignore_errors=True)

    def GetProgramDependencies(self, request: Any, context: Any) -> Any:
        return language_pb2.GetProgramDependenciesResponse()

    def RunPlugin(self, request: Any, context: Any) -> Iterator[Any]:
        """Run a policy pack in the Python environment that its PulumiPolicy.yaml names."""
        folder = Path(request.info.program_directory)
        python = folder / dict(request.info.options).get("virtualenv", "venv") / "bin" / "python"
        if not python.exists():
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, f"{folder}/PulumiPolicy.yaml: {python} does not exist")
        command = [str(python), "-u", "-m", "pulumi.policy", *request.args, str(folder)]
        variables = {**os.environ, **dict(variable.split("=", 1) for variable in request.env)}
        with Popen(command, cwd=request.pwd, env=variables, stdin=DEVNULL, stdout=PIPE) as process:
            context.add_callback(process.kill)
            # The engine reads the port from the first line.
            for line in process.stdout or ():
                yield language_pb2.RunPluginResponse(stdout=line)
        yield language_pb2.RunPluginResponse(exitcode=process.returncode)


def _follow_engine(host: LanguageHost) -> None:
    """End with the engine, however it ends."""
    engine = os.getppid()
    try:
        handle = os.pidfd_open(engine)
    except (AttributeError, OSError):
        never = threading.Event()
        while os.getppid() == engine:
            never.wait(1.0)
    else:
        select.select([handle], [], [])
    host.end_programs()
    os._exit(0)


def main() -> None:
    """Print the port and serve until the engine says stop."""
    for number in (signal.SIGINT, signal.SIGTERM):
        # The engine waits 5 s for a host that does not end; threads of a running program would hold it up.
        signal.signal(number, lambda *_: os._exit(0))
    server = grpc.server(ThreadPoolExecutor(_WORKERS), options=[("grpc.max_receive_message_length", 400 << 20)])
    host = LanguageHost(sys.argv[1], sys.argv[-1])
    language_pb2_grpc.add_LanguageRuntimeServicer_to_server(host, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    sys.stdout.write(f"{port}\n")
    sys.stdout.flush()
    threading.Thread(target=_follow_engine, args=(host,), daemon=True).start()
    threading.Event().wait()


if __name__ == "__main__":
    main()
