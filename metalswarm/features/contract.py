"""The contract of a host feature.

A feature's package has `plan.py` with a :class:`Feature` named `FEATURE`, and `host.py` with a subclass of
:class:`OnHost` named `Host`. Previews load only the first. These modules are optional:

- `config.py` adds its key to the configuration; see :mod:`metalswarm.settings.models.features`.
- `ports.py` names the ports that it needs; see :mod:`metalswarm.settings.models.feature_ports`.
- `checks.py` compares it with the Compose files; see :class:`metalswarm.compose.checked.CheckedCluster`.
- `silence.py` says if it may keep a host from answering; see :class:`metalswarm.ssh.pool.Suspicion`.
- `status.py` tests its result in a whole cluster; see :mod:`metalswarm.features.status`.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ClassVar

from metalswarm.actions import Step
from metalswarm.cluster.verdict import Difference
from metalswarm.errors import HostError, HostFault
from metalswarm.settings.access import Access
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.spec import Fleet

if TYPE_CHECKING:
    from metalswarm.compose.previews.changes import StacksUpdate
    from metalswarm.context import Context
    from metalswarm.ssh.session import Ssh


@dataclass(frozen=True)
class Plan:
    """The work that a host needs.

    :ivar differences: between the host and the spec, for `status` and a refresh. With any, the feature is applied.
    :ivar tidies: the host is as wanted, but an earlier update has left something to tidy up.
    :ivar after_hooks: why the host reboots again if hooks run; empty if it does not.
    :ivar trial: one host gets the edit first, although it needs no drain. A failure must leave that host as it was.
    :ivar next_step: for `status`, if an update alone cannot cure the differences.
    """

    differences: tuple[Difference, ...] = ()
    tidies: bool = False
    after_hooks: str = ""
    trial: bool = False
    next_step: str = ""


class Feature[Spec, Seen](ABC):
    """The decisions of a feature, without I/O. A spec of None means that the feature is not configured.

    :cvar name: of its package.
    :cvar resource: type of the resource that stores its spec; for a hook, `Hook.<name>`.
    :cvar key: the input of that resource. Unless :meth:`spec` is overridden, also the field of `HostSpec`.
    :cvar drains: a change needs a drain. Only features of `HostReady` can ask for one.
    :cvar is_removed_last: other features need it while they leave a host.
    :cvar removable: it is taken off a host that no longer has it in its configuration. Otherwise it stays as it is.
    :cvar needs_bmc: it is read through the BMC.
    :cvar spec_type: the dataclass of its spec; without one, the spec is the value in the configuration.
    :cvar first_revision: for the preview, the new effects on a host whose scripts are from release 0.4 or earlier.
    """

    name: ClassVar[str]
    resource: ClassVar[str] = "HostReady"
    key: ClassVar[str] = "features"
    drains: ClassVar[bool] = False
    removable: ClassVar[bool] = False
    is_removed_last: ClassVar[bool] = False
    needs_bmc: ClassVar[bool] = False
    spec_type: ClassVar[type | None] = None
    first_revision: ClassVar[str] = ""

    @property
    def revision(self) -> str:
        """`revision_of` the scripts and templates that it leaves on a host.

        A new revision starts an update, in which :meth:`plan` must find the difference, and which must restart none of
        the user's services.
        """
        return ""

    def spec(self, fleet: Fleet, host: str) -> Spec | None:
        """Return what the configuration wants for a host."""
        return self.stored({self.key: getattr(fleet.hosts[host], self.key)})

    def stored(self, props: Mapping[str, Any]) -> Spec | None:
        """Return the spec in the inputs or outputs of the resource."""
        value = props.get(self.key, {}).get(self.name) if self.key == "features" else props.get(self.key)
        if not value:
            return None
        spec: Spec = decode(self.spec_type, value) if self.spec_type else value
        return spec

    def outputs(self, old: Spec | None, new: Spec | None) -> dict[str, Any]:
        """Return what the state keeps besides the input."""
        return {}

    def edit(self, spec: Spec) -> str:
        """Return the values that hosts must share, so that one of them can try a change for the others."""
        return json.dumps(encode(spec), sort_keys=True)

    @abstractmethod
    def describe(self, old: Spec | None, new: Spec | None, *, first: bool) -> Step | None:
        """Return the line of the preview, with the actions that an update may record.

        :param old: also None if it is not known what the host has.
        :param first: the host is new to the stack, or gets a new system.
        """

    def describe_outages(self, fleet: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterable[Step]:
        """Return lines of the preview for deployments that interrupt the feature.

        :param updates: by cluster.
        """
        return ()

    def describe_services(self, old: Fleet, new: Fleet, updates: Mapping[str, StacksUpdate]) -> Iterable[Step]:
        """Return lines of the preview about the feature's effect on services. They follow those of the deployments."""
        return ()

    def refusals(self, old: Fleet, new: Fleet, erased: Collection[str]) -> Iterable[str]:
        """Return the reasons against a whole update, each with its `next:` line. No host is touched then.

        :param erased: the hosts that it reinstalls.
        """
        return ()

    @abstractmethod
    def plan(self, spec: Spec | None, seen: Seen) -> Plan:
        """Compare a host with a spec."""


@dataclass(frozen=True)
class FeatureChange[Spec, Seen]:
    """A feature of one host, in the state and in the configuration.

    :ivar first: see :meth:`Feature.describe`.
    :ivar doubt: why the host may differ from `old`; empty without a reason.
    :ivar outdated: the host has the feature in another :attr:`Feature.revision`.
    :ivar old_revision: that revision; empty for release 0.4 and earlier.
    :ivar for_status: the feature's `status.py` runs afterwards, so the host may leave slow probes to it.
    """

    feature: Feature[Spec, Seen]
    old: Spec | None
    new: Spec | None
    first: bool = False
    doubt: str = ""
    outdated: bool = False
    old_revision: str = ""
    for_status: bool = False

    @property
    def expected(self) -> bool:
        """The state shows that the host may need a change, so the preview has announced it."""
        return self.old != self.new or bool(self.doubt) or self.outdated

    @property
    def acts(self) -> bool:
        """The edit alone needs an action on the host, unlike one that only stops managing a value."""
        line = self.feature.describe(self.old, self.new, first=self.first) if self.old != self.new else None
        return bool(line and (line.will or line.may))

    @property
    def may_drain(self) -> bool:
        """The host is new, or the preview has announced its drain."""
        return self.first or self.acts or bool(self.doubt)


@dataclass(frozen=True)
class Member:
    """A host that was in a cluster when the run began.

    :ivar addresses: `address`, and those of its VLANs and links.
    :ivar outer: see :attr:`Access.outer`.
    """

    cluster: str
    address: str
    addresses: frozenset[str]
    host_key: str | None
    outer: str = ""


@dataclass(frozen=True)
class MemberChange:
    """A host that takes or gives up its place in a cluster.

    :ivar former: reads the members of all clusters from the state.
    :ivar features: the values that the host has in the state; None for a new host, and for a departure.
    """

    cluster: str
    host: str
    former: Callable[[], Mapping[str, Member]]
    warn: Callable[[str], None]
    features: Mapping[str, Any] | None = None


class HostStep(ABC):
    """A change of a host. The rollout calls these methods in their order; each can run again after a crash."""

    def __init__(self, ctx: Context, access: Access) -> None:
        self.ctx, self.access, self.host = ctx, access, access.host

    @property
    def ssh(self) -> Ssh:
        """A connection, also after a reboot."""
        return self.ctx.ssh.connect(self.access, deadline=self.ctx.run.deadline(self.ctx.fleet.deadlines.ssh))

    def not_ready(self, what: str, seen: str, next_step: str) -> HostError:
        return HostError(what, fault=HostFault.NOT_READY, host=self.host, seen=seen, next_step=next_step)

    def prepare(self) -> None:  # noqa: B027
        """Do everything that can fail while the host still serves: check, refuse, download."""

    @abstractmethod
    def apply(self) -> str:
        """Change the host, and return why it must reboot; empty if it need not.

        An error that leaves the host as it was has `untouched` set.
        """

    def verify(self) -> None:  # noqa: B027
        """Prove the change, after the reboot if there is one."""


class OnHost[Spec, Seen](HostStep):
    """A feature on one host. :meth:`apply` removes a removable feature whose spec is None.

    :ivar warnings: for the operator, about a change that has worked.
    """

    def __init__(self, ctx: Context, access: Access, change: FeatureChange[Spec, Seen]) -> None:
        super().__init__(ctx, access)
        self.change, self.spec = change, change.new
        self.warnings: Sequence[str] = ()

    @property
    def why(self) -> str:
        """The reason for a drain, for messages."""
        return self.change.feature.name

    @abstractmethod
    def observe(self) -> Seen:
        """Read the host, and change nothing."""

    def tidy(self) -> None:
        """See :attr:`Plan.tidies`. The host is not drained for it."""

    def before_drain(self) -> None:
        """Move work away from a host of a cluster that is about to be drained, or to leave.

        Both hooks are called on all hosts of a cluster that uses the feature, so `spec` may be None.
        """

    def after_return(self) -> None:
        """Undo :meth:`before_drain`. Also called after a join, and whenever a killed update may have skipped it."""

    def after_demotion(self) -> None:
        """Remove what only a manager needs. The host has become a worker, or has left the swarm."""

    def before_silent_removal(self, silence: str) -> None:
        """Refuse to forget a leaving host that does not answer, if the feature may have data there.

        Called in place of :meth:`apply` for a removable feature, unless the inventory marks the host as lost.

        :param silence: why the host cannot be asked, for the refusal.
        """

    @classmethod
    def before_update(cls, ctx: Context, old: Fleet, erased: Collection[str]) -> None:
        """Save data that an edit would destroy, or refuse it. Unlike :meth:`Feature.refusals`, this can ask hosts.

        :param old: the configuration of the last update. No host has been changed yet.
        :param erased: the hosts that the update reinstalls.
        """

    @classmethod
    def after_guards(cls, ctx: Context, old: Fleet) -> None:
        """Change all hosts at once. Nothing refuses the update after this, so the state records its settings."""

    @classmethod
    def before_erase(cls, ctx: Context, access: Access) -> None:
        """Do the same as :meth:`before_update` for a running host, right before its installation.

        Called if any host has the feature.
        """

    @classmethod
    def before_join(cls, ctx: Context, change: MemberChange) -> None:
        """Prepare the other members, before a new or changed host is contacted. Called if any host has the feature."""

    @classmethod
    def after_departure(cls, ctx: Context, change: MemberChange) -> None:
        """Update the other members, after a host may have left its cluster or its former address."""
