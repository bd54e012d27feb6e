"""Collection of a program's components into one fleet, which is registered after the program's last line.

One plan and one summary cover all hosts, so no component can register its resources by itself.
"""

import asyncio
import json
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import Path, PurePath
from typing import Any

import pulumi

from metalswarm.cluster.parallel import needed_operations
from metalswarm.components.internal.fleet import SWARM, BuiltFleet, Waits, build_fleet
from metalswarm.components.internal.secrecy import argument_secrecy, kept_secret, stack_file_secrecy
from metalswarm.components.internal.steps import read_settings, register, stack_settings
from metalswarm.errors import MetalError, PlanRefused, SettingsError
from metalswarm.providers.swarm_ready import SwarmReady
from metalswarm.runtime.command.selected import for_stack
from metalswarm.runtime.program.exiting import exit_cleanly, refuse_early_exit
from metalswarm.runtime.program.internals import (
    end_after_error,
    is_mocked,
    is_protected,
    parallel_operations,
    run_values,
)
from metalswarm.runtime.program.sdk import trim
from metalswarm.runtime.program.settle import drop_pending
from metalswarm.runtime.server import SETTINGS
from metalswarm.settings.reading.in_code import COMPONENT_TYPE, gives_hosts, whole_document
from metalswarm.settings.reading.in_components import Declared, Kind, components_document
from metalswarm.settings.secrets.secrecy import Secrecy
from metalswarm.settings.spec import Fleet

# Seconds until the wait for arguments that are outputs of other resources is reported, and until it fails.
_QUIET, _TIMEOUT = 30.0, 1800.0
_OWN_OUTPUT = "The output of a Metalswarm component cannot be an argument of another one, except for a literal address"


class Component(pulumi.ComponentResource):
    """Base class of the components that a program creates.

    :param arguments: may contain outputs of other resources.
    :param below: components that this one is built on.
    """

    def __init__(
        self,
        kind: Kind,
        name: str,
        arguments: Mapping[str, Any],
        opts: pulumi.ResourceOptions | None,
        below: Sequence[Component] = (),
    ) -> None:
        self._collection = _open_collection()
        if strangers := [one for one in below if one._collection is not self._collection]:
            raise pulumi.RunError(
                f"{kind} {name}: {strangers[0]._given} was registered before this component was created\n"
                "  next: create all components in the same test, without a blocking call of Pulumi between them"
            )
        if opts and opts.retain_on_delete and kind is not Kind.SWARM:
            raise pulumi.RunError(
                f"{kind} {name}: `retain_on_delete` would not keep its hosts as they are\n"
                "  next: remove that option. `protect` refuses the removal of the hosts"
            )
        super().__init__(SWARM if kind is Kind.SWARM else f"{COMPONENT_TYPE}{kind}", name, None, opts)
        opts = opts or pulumi.ResourceOptions()
        self._given: Declared = Declared(kind, name, arguments, is_protected(self))
        self._below: set[Component] = {each for one in below for each in (one, *one._below)}
        self._depends_on = _without(opts.depends_on, self._below)
        self._outputs: dict[str, pulumi.Output[Any]] = {}
        self._collection.components.append(self)
        # Whoever depends on this component waits for the children that it has by now.
        SwarmReady(name, pulumi.ResourceOptions(parent=self, depends_on=self._later(self._parts)))

    def _parts(self, built: BuiltFleet) -> Sequence[pulumi.Resource]:
        """Return the resources that must exist before those that depend on this component."""
        raise NotImplementedError

    def _waits(self) -> Waits:
        """Return the dependencies of its resources, from the option `depends_on`."""
        return {}

    def _options(self) -> Mapping[str, pulumi.ResourceOptions]:
        """Return options for all resources of a cluster, by its name."""
        return {}

    async def _declared(self) -> Declared:
        """Return the component with the values of its arguments.

        :raises SettingsError: one is not known.
        """
        return replace(self._given, arguments=await _known(self._given.name, self._given.arguments))

    async def _secrecy(self) -> Secrecy:
        """Return the secrets among the arguments that become settings. Call :meth:`_declared` first."""
        return await argument_secrecy(self._given.arguments)

    def _later(self, read: Callable[[BuiltFleet], Any]) -> pulumi.Output[Any]:
        async def wait() -> Any:
            return read(await self._collection.built)

        return pulumi.Output.from_input(wait())

    def _output(self, name: str, read: Callable[[BuiltFleet], Any]) -> pulumi.Output[Any]:
        """Make an output that the state stores too."""
        self._outputs[name] = self._later(read).apply(lambda value: kept_secret(self._collection.secrecy, value))
        return self._outputs[name]


class _Collection:
    """The components of one run of a program.

    :ivar closed: the program has ended, so no component can be added.
    :ivar secrecy: the secrets among the settings; known before `built`.
    """

    def __init__(self) -> None:
        self.components: list[Component] = []
        self.closed = False
        self.secrecy = Secrecy()
        self.built: asyncio.Future[BuiltFleet] = asyncio.get_event_loop().create_future()
        self._mocked = is_mocked()
        if not self._mocked:
            trim(os.environ)
            exit_cleanly()
            refuse_early_exit()
        try:
            pulumi.run(self._after_last_line)
        except pulumi.RunError:
            if not self._mocked:
                raise pulumi.RunError(
                    "Metalswarm's components cannot be combined with `pulumi.run` or `metalswarm.run`, or be created "
                    "in `apply`\n  next: remove these calls, and create the components before the program's last line"
                ) from None
            # A unit test has no last line. The event loop first runs when the test waits for an output.
            self._task = asyncio.ensure_future(self._in_unit_test())
        else:
            end_after_error(lambda: self.closed)

    async def _after_last_line(self) -> None:
        try:
            await self._register()
        except BaseException:
            # Nothing will resolve the outputs of the components.
            drop_pending()
            raise

    async def _in_unit_test(self) -> None:
        try:
            await self._register()
        except Exception as error:
            self.built.set_exception(error)
            asyncio.get_running_loop().set_exception_handler(_log_other_errors)

    async def _register(self) -> None:
        """Register the resources of all components, as `metalswarm.run` does for those of the stack file."""
        self.closed = True
        options = {name: opts for one in self.components for name, opts in one._options().items()}
        waits = {part: first for one in self.components for part, first in one._waits().items() if first is not None}
        try:
            declared = [await one._declared() for one in self.components]
            self.secrecy = stack_file_secrecy()
            for one in self.components:
                self.secrecy |= await one._secrecy()
            document = _document(declared)
            fleet, secrets = read_settings(document, self.secrecy)
            _check_parallel(fleet, waits, parallel_operations())
            if self._mocked:
                # No provider runs that could take the settings or report on hosts.
                self.built.set_result(await build_fleet(fleet, secrets, options, waits, self.secrecy))
                return
            # The provider process has only the configuration of the stack.
            await pulumi.runtime.invoke_async(SETTINGS, {"fleet": json.dumps(document)})
            await register(fleet, secrets, self.built.set_result, options, waits, self.secrecy)
        except MetalError as error:
            raise pulumi.RunError(for_stack(self.secrecy.masked(str(error)), pulumi.get_stack())) from None
        for one in self.components:
            one.register_outputs(one._outputs)


def _open_collection() -> _Collection:
    """Return the collection of this run."""
    values = run_values()
    if values is None:
        raise pulumi.RunError(
            "Metalswarm's components need a running Pulumi program\n"
            "  next: run `pulumi preview`. In a unit test, call `pulumi.runtime.set_mocks` first"
        )
    collection: _Collection | None = values.get("collection")
    if collection is None or collection.closed:
        collection = values["collection"] = _Collection()
    return collection


def _log_other_errors(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Leave invalid settings to the failing test. The event loop would log them once more for every output."""
    if not isinstance(context.get("exception"), pulumi.RunError):
        loop.default_exception_handler(context)


def _without(depends_on: Any, below: set[Component]) -> Any:
    """Remove dependencies that each host has anyway. To wait for a whole layer would block a rolling reinstall."""
    given = [depends_on] if isinstance(depends_on, pulumi.Resource) else depends_on
    return ([one for one in given if one not in below] or None) if isinstance(given, Sequence) else given


def _document(components: Sequence[Declared]) -> dict[str, Any]:
    """Return the fleet document of the stack's configuration and the components.

    :raises SettingsError: they do not fit together.
    """
    stack = stack_settings()
    if gives_hosts(stack, Path.cwd()):
        raise SettingsError(
            ["metalswarm:fleet: has hosts, and the program has swarms of its own; allowed: one of the two"],
            next_step="call `metalswarm.run()` for the configuration, or move all their hosts into the program",
        )
    swarms = [one.arguments for one in components if one.kind is Kind.SWARM]
    others = [one for one in components if one.kind is not Kind.SWARM]
    return whole_document(stack, [*swarms, components_document(others)] if others else swarms)


def _check_parallel(fleet: Fleet, waits: Waits, parallel: int | None) -> None:
    """Refuse `depends_on` if hosts have to begin one after the other, because their order may contradict it."""
    if waits and parallel and parallel < (needed := needed_operations(fleet)):
        raise PlanRefused(
            f"Pulumi runs only {parallel} operations at a time here; with `depends_on`, this program needs {needed}",
            next_step=f"type `export PULUMI_PARALLEL={needed}` in this shell",
        )


def _with_texts(value: Any) -> Any:
    """Replace paths and addresses by their texts, as the stack file has them."""
    if isinstance(value, Mapping):
        return {key: _with_texts(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_with_texts(inner) for inner in value]
    return str(value) if isinstance(value, PurePath | IPv4Address | IPv6Address | IPv4Network | IPv6Network) else value


async def _known(name: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return arguments with the values of their outputs.

    :raises SettingsError: one is not known yet.
    """
    given: pulumi.Output[Any] = pulumi.Output.from_input(_with_texts(arguments))
    known = asyncio.ensure_future(given.is_known())
    await asyncio.wait([known], timeout=_QUIET)
    if not known.done():
        pulumi.log.warn(f"{name}: waiting for an argument (timeout {_TIMEOUT / 60:.0f} min). {_OWN_OUTPUT}")
        await asyncio.wait([known], timeout=_TIMEOUT)
    if not known.done():
        raise SettingsError(
            [f"{name}: an argument has no value after {_TIMEOUT / 60:.0f} min; allowed: outputs of other resources"],
            next_step=f"give the value itself in the program. {_OWN_OUTPUT}",
        )
    if known.result():
        return dict(await given.future() or {})
    raise SettingsError(
        [f"{name}: a setting is the output of a resource that does not exist yet; allowed: known values"],
        next_step="create that resource first: `pulumi up --skip-preview --target URN`. The preview shows its URN",
    )
