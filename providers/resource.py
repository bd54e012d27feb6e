"""The base class of all resources. Outputs repeat the inputs, previews do no I/O, and hosts on hold are not changed."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING, Any, ClassVar, Literal

from pulumi.dynamic import (
    CheckFailure,
    CheckResult,
    ConfigureRequest,
    CreateResult,
    DiffResult,
    ReadResult,
    ResourceProvider,
    UpdateResult,
)
from pulumi.output import Unknown

from metalswarm.actions import Step
from metalswarm.cluster.diff import BEGUN, compare, plain, wants_eviction
from metalswarm.errors import SILENT, BmcFault, Cancelled, HostFault, MetalError, PlanRefused, SettingsError
from metalswarm.machine.plan import OFF, DeleteReason, unseen
from metalswarm.providers.properties import incarnation_of, pinned_access
from metalswarm.rollout.change import Change, Operation, disruptions, explained
from metalswarm.runtime.provider.destroying import prepare_destroy
from metalswarm.runtime.provider.process import process
from metalswarm.runtime.provider.stall import note_path
from metalswarm.runtime.server.unfinished import Unfinished
from metalswarm.settings.codec import defaults
from metalswarm.stored.journal import UnsavedChange
from metalswarm.stored.migrations.resources import migrate_properties

if TYPE_CHECKING:
    from metalswarm.context import Context

_SILENT = (BmcFault.TIMEOUT, BmcFault.UNREACHABLE, *SILENT)
# Faults of the login. Another resource of the host would see the same.
_NO_ACCESS = (*_SILENT, BmcFault.AUTH, HostFault.AUTH, HostFault.HOST_KEY)
# Conditions with which `observe_ready` reports such a fault.
_NOT_READ = (OFF, "unreachable", "refused")


class BaseProvider(ResourceProvider):
    """Base class of all providers, also of those whose resource exists only in the state."""

    # The serialised provider is a class reference and holds no secret, so encryption would only cost time.
    serialize_as_secret_always = False

    def configure(self, req: ConfigureRequest) -> None:
        process.configure(req.config._props)

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        """Report no change: the engine stores the new inputs all the same."""
        return DiffResult(changes=False)


class HostResource(BaseProvider):
    """A resource of a host or cluster; create, update, read and delete each call one function in `metalswarm`.

    Subclasses have no attributes of their own, because the engine's state stores only a reference to the class.
    """

    # The dataclass whose fields are the resource's inputs. The engine gets no field that has its default value.
    inputs: ClassVar[type | None] = None
    # Inputs that require a replacement when they change or are unknown.
    replaces: ClassVar[tuple[str, ...]] = ("parent_id",)
    # Inputs from other resources that never require a change by themselves.
    quiet: ClassVar[tuple[str, ...]] = ("host_key",)
    # Inputs and drifted outputs whose update interrupts the host's services.
    disruptive: ClassVar[frozenset[str]] = frozenset()
    # True if the resource exists in the host's installed system, so a reinstall removes it.
    in_system: ClassVar[bool] = True
    # True if `evict` changes the resource of a host on hold: a membership, which the cluster ends, or the power.
    evicts: ClassVar[bool] = False
    # True if a failed operation may have changed something that the next run must finish or remove.
    may_be_begun: ClassVar[bool] = False
    # True if the resource starts with its hosts. The update that switches them on then waits for it.
    starts_with_host: ClassVar[bool] = False

    def identity(self, props: dict[str, Any]) -> str:
        """Return the id, made only of names and incarnation."""
        raise NotImplementedError

    def apply(self, props: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        """Reach the wanted state from any state.

        :param before: current outputs of the resource; empty for a new one.
        :returns: the outputs beyond the repeated inputs.
        """
        raise NotImplementedError

    def hosts(self, props: dict[str, Any]) -> tuple[str, ...]:
        """Return the hosts without which the resource does not answer."""
        return (str(props["host"]),) if "host" in props else ()

    def is_off(self, props: dict[str, Any]) -> bool:
        """Return True if the BMC of one of these hosts reports that the power is off."""
        from metalswarm.machine.observe import is_off

        ctx = process.ctx(str(props["owner"]))
        known = (ctx.fleet.facts(host) for host in self.hosts(props))
        try:
            return any(is_off(ctx, facts.bmc) for facts in known if facts and facts.bmc)
        except SettingsError:  # the secret of a BMC is missing
            return False

    def delete_remote(self, props: dict[str, Any]) -> None:
        """Remove the resource; succeeds if it is gone already."""
        raise NotImplementedError

    def refresh(self, props: dict[str, Any]) -> dict[str, Any]:
        """Return the current values of the outputs that :meth:`apply` returns."""
        return {}

    def validate(self, olds: dict[str, Any], news: dict[str, Any]) -> list[CheckFailure]:
        """List the reasons for which a preview must refuse the inputs.

        :param olds: inputs of the last run; empty for a resource that does not exist yet.
        :param news: inputs of this run; some may be unknown.
        """
        return []

    def outlasts_failure(self, props: dict[str, Any]) -> bool:
        """Return True if the state must keep the resource after a failed create."""
        return self.evicts or self.may_be_begun

    def attempt(self, before: dict[str, Any], props: dict[str, Any]) -> dict[str, Any]:
        """Return outputs that the state keeps if this update fails. The engine then keeps none of the new inputs."""
        return {}

    def keeps_host(self, seen: dict[str, Any]) -> bool:
        """Return True if only this resource is deleted, while its host stays in service."""
        return False

    def drift(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        """Return the names of outputs that differ from the wanted state."""
        return ()

    def more_replaces(self, olds: dict[str, Any], news: dict[str, Any]) -> tuple[str, ...]:
        """Return inputs that require a replacement for special reasons. Not called for a host on hold."""
        return ()

    def foresee(self, olds: dict[str, Any], news: dict[str, Any]) -> dict[str, Any]:
        """Return fields of :class:`Change` for the summary of the preview.

        :param olds: outputs of the last run; empty for a new resource.
        """
        return {}

    def announce(self, change: Change, olds: dict[str, Any], news: dict[str, Any]) -> Change:
        """Complete a change for the summary of the preview."""
        return change

    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        process.remember("host" if "host" in news else "cluster", str(news.get("host") or news.get("cluster")))
        spec = self._full(news)
        if olds:
            return CheckResult(news, self.validate(self._full(olds), spec))
        self._note(Operation.CREATE, {}, spec)
        complete = process.replaced_inputs.complete(self._kind(), news, self._full({}))
        return CheckResult(complete, self.validate({}, spec))

    def diff(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> DiffResult:
        seen, spec = self._full(olds), self._full(news)
        more = () if spec.get("hold") else self.more_replaces(seen, spec)
        was_off = self.starts_with_host and seen.get("condition") == OFF
        drift = () if spec.get("hold") else (*self.drift(seen, spec), *(["condition"] if was_off else []))
        killed = None if spec.get("hold") else process.unsaved.earlier(str(spec["owner"])).get(id_)
        if killed and killed.operation == "delete":
            more = (*more, BEGUN)
        verdict = compare(
            {**seen, BEGUN: True} if killed else seen,
            spec,
            replaces=self.replaces,
            quiet=self.quiet,
            is_unknown=lambda value: isinstance(value, Unknown),
            drift=drift,
        )
        replaces = sorted({*verdict.replaces, *more})
        if not replaces:
            self._warn_of_condition(seen)
        evicts = self.evicts and wants_eviction(seen, spec)
        if replaces:
            # For a dependent of a replaced resource, `news` are its old inputs.
            process.replaced_inputs.note(self._kind(), news)
            self._note(Operation.REPLACE, seen, spec, keys=tuple(replaces))
        elif verdict.updates or evicts:
            rolls = self.disruptive.intersection(verdict.updates)
            self._note(
                Operation.UPDATE,
                seen,
                spec,
                keys=verdict.updates,
                disrupts=disruptions(seen, spec, rolls) or self._disrupts_again(killed, spec),
                explained=explained(seen, spec, rolls),
                drift=tuple(key for key in verdict.updates if key in (*drift, BEGUN)),
            )
        return DiffResult(
            changes=bool(replaces or verdict.updates or evicts),
            replaces=replaces,
            stables=[],
            delete_before_replace=True,
        )

    def _disrupts_again(self, killed: UnsavedChange | None, spec: dict[str, Any]) -> tuple[Step, ...]:
        """Describe the interruptions by which an update takes back what a killed run has changed."""
        if killed is None or killed.operation != "update":
            return ()
        begun = self._full(dict(killed.props))
        rolls = self.disruptive.intersection(compare(begun, spec, replaces=self.replaces, quiet=self.quiet).updates)
        found = disruptions(begun, spec, rolls)
        unsure = "" if killed.ended else " if the killed update has changed it"
        return tuple(Step(f"{one}{unsure}", may=one.will | one.may) if unsure else one for one in found)

    def _note(self, operation: Operation, seen: dict[str, Any], spec: dict[str, Any], **what: Any) -> None:
        """Note a change of a host for the summary. A host on hold is not changed."""
        if "host" in spec and not spec.get("hold"):
            changed = Change(str(spec["host"]), self._kind(), operation, **what, **self.foresee(seen, spec))
            process.preview.note_change(self.announce(changed, seen, spec))
        elif "cluster" in spec and operation is Operation.UPDATE:
            process.preview.note_cluster_change(str(spec["cluster"]), self._kind(), what["keys"])

    def create(self, props: dict[str, Any]) -> CreateResult:
        spec = self._full(props)
        with self._operation("create", spec):
            id_ = self.identity(spec)
            with _keep_unfinished(id_, self.outlasts_failure(spec)), self._changing("create", id_, spec) as made:
                made.update(self._make(spec, {}))
            return CreateResult(id_, self._brief(made))

    def update(self, id_: str, olds: dict[str, Any], news: dict[str, Any]) -> UpdateResult:
        before, spec = self._full(olds), self._full(news)
        with self._operation("update", before):
            # Plans and barriers of a cluster change nothing, so their failures need no mark.
            may_be_begun = "host" in before or "service" in before or self.may_be_begun
            tried = self.attempt(before, spec)
            unfinished = _keep_unfinished(id_, may_be_begun, tried)
            with unfinished, self._changing("update", id_, {**before, **spec, **tried}) as made:
                made.update(self._change(before, spec))
            return UpdateResult(self._brief(made))

    def _change(self, before: dict[str, Any], spec: dict[str, Any]) -> dict[str, Any]:
        if self.evicts and wants_eviction(before, spec):
            return self._evict(spec, before)
        if spec.get("hold") and not before.get("pending"):
            # The engine repeats a failed update. During a hold it is put off.
            return {**before, BEGUN: True}
        # A resource that a hold put off has no outputs yet, so this update creates it.
        return self._make(spec, {} if before.get("pending") else before)

    def read(self, id_: str, props: dict[str, Any]) -> ReadResult:
        process.note_read()
        with process.stalls.operation():
            process.load_clients()
            return self._read(id_, props)

    def _read(self, id_: str, props: dict[str, Any]) -> ReadResult:
        seen = self._full(props)
        self._learn_host_key(seen)
        if self._hold(seen) or seen.get("pending"):
            return ReadResult(id_, dict(props))
        with process.contact(self._contacted(seen) or id_) as contact:
            if contact.condition:
                return ReadResult(id_, {**dict(props), "condition": contact.condition})
            try:
                live = self.refresh(seen)
                if live.get("condition") in _NOT_READ:
                    contact.condition = live["condition"]
                known = {key: value for key, value in props.items() if key != "condition"}
                return ReadResult(id_, {**known, **live})
            except Cancelled:
                raise
            except MetalError as error:
                condition = _condition(error)
                if condition in ("unreachable", "not known") and self.in_system and self.is_off(seen):
                    condition = OFF
                if getattr(error, "fault", None) in _NO_ACCESS:
                    contact.condition = condition
                # An error here would stop the refresh of all other resources, so it becomes a warning.
                why = f"{seen.get('host') or seen['cluster']}: {OFF}" if condition == OFF else str(error)
                process.warn(f"{why}\n  kept: the last known values")
                return ReadResult(id_, {**dict(props), "condition": condition})

    def _contacted(self, seen: dict[str, Any]) -> str:
        """Name what the resource contacts, the host's system or its BMC. Empty for a resource of a cluster."""
        return f"{seen['host']} {'system' if self.in_system else 'BMC'}" if "host" in seen else ""

    def delete(self, id_: str, props: dict[str, Any]) -> None:
        seen = self._full(props)
        try:
            with self._operation("delete", seen):
                self.end(id_, seen)
        except BaseException as error:
            _note_failure(seen, error)
            if self._is_replaced(seen):
                process.stalls.stuck(str(seen["host"]), self._kind(), note=note_path(str(seen["owner"])))
            raise

    def end(self, id_: str, seen: dict[str, Any]) -> None:
        """Remove the resource, also one that a killed run has left and the engine does not know.

        :param seen: its outputs, or its inputs if it has none yet.
        """
        # Before the journal, where the next run would take a refused deletion for a begun one.
        self._refuse_destroy(seen)
        with self._changing("delete", id_, seen), _under_way(seen):
            self._take_down(seen)

    def _changing(
        self, operation: Literal["create", "update", "delete"], id_: str, props: dict[str, Any]
    ) -> AbstractContextManager[dict[str, Any]]:
        """Note the operation for the next run, in case that the engine is killed before it saves the state."""
        return process.unsaved.changing(type(self), operation, id_, props)

    def _full(self, props: dict[str, Any]) -> dict[str, Any]:
        """Return the present format, with the inputs that were left out because they have their default values."""
        return {**(defaults(self.inputs) if self.inputs else {}), **migrate_properties(self._kind(), plain(props))}

    def _brief(self, outputs: dict[str, Any]) -> dict[str, Any]:
        """Leave out the inputs that have their default values."""
        usual = defaults(self.inputs) if self.inputs else {}
        return {name: value for name, value in outputs.items() if name not in usual or value != usual[name]}

    def _make(self, spec: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        from metalswarm.rollout.reinstall import note_made

        try:
            with _under_way(spec):
                made = self._carry_out(spec, before)
                if ctx := _open_context(spec):
                    note_made(ctx, self._kind(), spec)
        except BaseException as error:
            _note_failure(spec, error)
            raise
        return made

    def _kind(self) -> str:
        return type(self).__name__.removesuffix("Provider")

    def _is_replaced(self, seen: dict[str, Any]) -> bool:
        return "host" in seen and process.leaving(str(seen["host"])) is DeleteReason.REPLACED

    def _take_down(self, seen: dict[str, Any]) -> None:
        if seen.get("pending"):
            return
        self._learn_host_key(seen)
        hold = self._hold(seen)
        if hold:
            process.warn(f"{seen['host']}: on hold ({hold}): not changed")
        elif ended := self._ended(seen):
            # An interrupted run removed the resource, but the state still has it.
            process.warn(f"{seen['host']}: {ended}, nothing to remove")
        else:
            if self._is_replaced(seen) and not self.keeps_host(seen):
                self._prepare_replacement(seen)
            self.delete_remote(seen)

    def _prepare_replacement(self, seen: dict[str, Any]) -> None:
        from metalswarm.machine.preflight import check_install
        from metalswarm.rollout.reinstall import assignment_of, await_replacement

        host, owner = str(seen["host"]), str(seen["owner"])
        if process.preview.reinstalls(host):
            check_install(process.ctx(owner), host)
        if assignment_of(seen):
            await_replacement(process.ctx(owner), self._kind(), seen, process.preview.reinstalled())

    def _ended(self, seen: dict[str, Any]) -> str:
        """Return the reason why the resource cannot exist on its host any more, or an empty string."""
        if not self.in_system or "access" not in seen:
            return ""
        owner, incarnation = str(seen["owner"]), incarnation_of(seen)
        if process.outlived(owner, str(seen["host"]), incarnation, str(seen.get("host_key") or "")):
            return "was reinstalled already"
        from metalswarm.machine.lifecycle import find_end

        destroys = process.leaving(str(seen["host"])) is DeleteReason.DESTROYED
        return find_end(process.ctx(owner), pinned_access(seen), incarnation, destroys=destroys)

    @contextmanager
    def _operation(self, action: str, seen: dict[str, Any]) -> Iterator[None]:
        """Show other processes that this one makes changes, and log the operation."""
        with process.stalls.operation(), process.consents.explaining():
            process.load_clients()
            owner = str(seen["owner"])
            # Read first, because the file of a run in progress is no journal of a killed one.
            process.unsaved.earlier(owner)
            data = process.data(owner)
            process.presence.announce(data.lock)
            urn = process.session.current_urn()
            subject = str(seen.get("host") or seen.get("cluster") or owner.rpartition("/")[2])
            with process.update_log.operation(data.updates, urn, subject, action) if urn else nullcontext():
                yield

    def _refuse_destroy(self, seen: dict[str, Any]) -> None:
        # The engine checks the protection of a resource only after it has deleted the resources that depend on it.
        process.refuse_destroy(str(seen["owner"]))
        prepare_destroy(str(seen["owner"]))

    def _learn_host_key(self, seen: dict[str, Any]) -> None:
        if "host" in seen:
            process.learn_host_key(str(seen["host"]), seen.get("host_key"), current=False)

    def _carry_out(self, spec: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        hold = spec.pop("hold", "")
        if hold:
            # The resource is registered, so that others can depend on it. The first update after the hold creates it.
            return {**spec, "pending": str(hold), **({"evicted": True} if spec.get("evict") and self.evicts else {})}
        made = self.apply(spec, before)
        hidden = sorted(set(made) & set(spec))
        if hidden:  # an output with the name of an input would show as a change in every run
            raise RuntimeError(f"{type(self).__name__}: outputs {hidden} hide inputs")
        return {**spec, **made}

    def _evict(self, spec: dict[str, Any], before: dict[str, Any]) -> dict[str, Any]:
        """Have the cluster end the membership. Afterwards the resource looks like one that was never created."""
        self._learn_host_key(before)
        self.delete_remote({**spec, **before})
        return self._carry_out(spec, {})

    def _warn_of_condition(self, seen: dict[str, Any]) -> None:
        """Repeat a problem that the last refresh found, because a preview without changes would not show it.

        It is not repeated in the refresh that found it, and not for a host on hold or lost, which need not answer.
        """
        host, condition = str(seen.get("host", "")), str(seen.get("condition", ""))
        line = unseen(host, condition, in_system=self.in_system) if host and condition else None
        if line is None or process.is_contacted(self._contacted(seen)):
            return
        facts = process.ctx(str(seen["owner"])).fleet.facts(host)
        if not (facts and (facts.hold or facts.lost)):
            process.say_once(self._contacted(seen), line)

    def _hold(self, props: dict[str, Any]) -> str:
        """Return the reason of the host's hold, or an empty string."""
        if "host" not in props:
            return ""
        facts = process.ctx(str(props["owner"])).fleet.facts(str(props["host"]))
        return (facts.hold or "") if facts else ""


def _open_context(props: dict[str, Any]) -> Context | None:
    return process.ctx(str(props["owner"])) if "owner" in props and process.is_open() else None


def _under_way(props: dict[str, Any]) -> AbstractContextManager[None]:
    """Register the operation while the block runs, because other hosts may wait for its result."""
    return process.slots.under_way(str(props["host"])) if "host" in props else nullcontext()


def _note_failure(props: dict[str, Any], error: BaseException) -> None:
    from metalswarm.rollout.reinstall import note_failure

    note_failure(process.slots, props, error)


@contextmanager
def _keep_unfinished(id_: str, may_be_begun: bool, outputs: dict[str, Any] | None = None) -> Iterator[None]:
    """Mark a resource whose operation fails as unfinished, so that the state keeps it.

    The next run then updates or deletes it. After a failed create, only resources that affect other hosts need this.
    """
    try:
        with process.consents.explaining():
            yield
    except PlanRefused:
        raise  # nothing was changed
    except Unfinished:
        raise  # with outputs of its own
    except Exception as error:
        if not may_be_begun:
            raise
        raise Unfinished(str(error), id_=id_, outputs=outputs) from error


def _condition(error: MetalError) -> str:
    """Return a short name of the failure that does not change between runs."""
    fault = getattr(error, "fault", None)
    return "unreachable" if fault in _SILENT else str(fault or "not known")
