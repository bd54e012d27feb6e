"""Decision about the current copy of a volume, from the answers of the hosts. No I/O.

A candidate is a host that has the current copy, or may have it. With one candidate, the volume is there. With several,
it has diverged, until `limits.abandon` gives up all but one. With none, it is new or missing.
It is missing too if Docker has created it anew after a deletion, whatever a service has written since.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from functools import cached_property

from metalswarm.compose.services.volumes import is_pin
from metalswarm.model.volume import Binding
from metalswarm.settings.sections.limits import Limits
from metalswarm.volumes.decisions.doubts import Choice, Doubt, entries, give_up, is_abandoned, restore_by_hand
from metalswarm.volumes.stock.census_spec import DATA, LOST, UNREACHABLE, Census, Copy, Kind


@dataclass(frozen=True)
class Evidence:
    """Knowledge of the swarm and the settings about a volume.

    :ivar nodes: hosts that are in the swarm.
    :ivar running: hosts on which a service writes it now.
    :ivar history: hosts on which the swarm remembers a task of such a service.
    :ivar possible: hosts that may have it, although nothing points to them.
    :ivar shared: services that are not bound have volumes of this name on other hosts.
    :ivar rejoined: the host of its binding has another node now, so it may have been reinstalled.
    :ivar free: a service that mounts it has no constraint for it.
    :ivar homes: hosts to which it was bound when this workstation looked. A swarm from a backup may not know them.
    :ivar rivals: hosts on which this workstation has seen different copies.
    :ivar unasked: hosts that have not answered since the swarm was restored from a backup.
    """

    volume: str
    binding: Binding | None = None
    nodes: Collection[str] = ()
    running: Collection[str] = ()
    history: Collection[str] = ()
    possible: Collection[str] = ()
    shared: bool = False
    rejoined: bool = False
    free: bool = False
    homes: Collection[str] = ()
    rivals: Collection[str] = ()
    unasked: Collection[str] = ()


@dataclass(frozen=True)
class Found:
    """The host of a volume.

    :ivar copy: the current one, or an older one that replaces it. None if the host is silent or has none.
    :ivar given_up: hosts whose copy is set aside.
    :ivar lost: the current data is gone, and the settings give it up.
    """

    host: str
    copy: Copy | None = None
    given_up: tuple[str, ...] = ()
    lost: bool = False


def older_copies(census: Census, volume: str) -> list[Copy]:
    """Return the latest complete copy on each host that no container can mount."""
    if is_pin(volume):  # only `volume restore` can put its directories back
        return []
    found = [one for one in census.copies(volume, Kind.STALE, Kind.KEPT) if one.filled]
    # A move marks its copy when that is complete.
    found += [one for one in census.copies(volume, Kind.INCOMING) if one.filled and one.marker]
    found.sort(key=lambda one: (len(one.marker.lineage) if one.marker else 0, one.directory == "stale", one.directory))
    return sorted({one.host: one for one in found}.values(), key=lambda one: one.host)


def fall_back_choices(volume: str, older: Collection[Copy], abandoned: Collection[str]) -> list[Choice]:
    return [
        Choice(f"continue with the older copy on {one.host}", entries(abandoned, [volume]), (f"{one.host}/{volume}",))
        for one in older
    ]


def locate(known: Evidence, census: Census, limits: Limits) -> Found | Doubt | None:
    """Return the host with the current copy; None if the volume has never had data, or has no binding to keep."""
    if known.binding is None:
        return _UnboundVolume(known, census, limits).locate()
    return _BoundVolume(known, census, limits, known.binding).locate()


@dataclass(frozen=True)
class _Volume:
    """The rules that hold with and without a binding."""

    known: Evidence
    census: Census
    limits: Limits

    @property
    def name(self) -> str:
        return self.known.volume

    def _is_given_up(self, host: str) -> bool:
        return is_abandoned(self.limits.abandon, host, [self.name])

    def _not_given_up(self, hosts: Iterable[str]) -> list[str]:
        return sorted(host for host in hosts if not self._is_given_up(host))

    def _silent_among(self, hosts: Iterable[str]) -> set[str]:
        return {host for host in hosts if host in self.census.silent}

    def _silent_members(self) -> set[str]:
        return self._silent_among(self.known.nodes)

    def _hosts_with_data(self) -> set[str]:
        """Return the hosts that report data, that run a writer, or that had a different copy and are silent now."""
        reporting = {copy.host for copy in self.census.copies(self.name, DATA) if copy.filled}
        silent_rivals = self._silent_members().intersection(self.known.rivals)
        return reporting.union(self.known.running, silent_rivals)

    def _sole_candidate(self, candidates: set[str]) -> str | None:
        """Return the only candidate, or the only one that is not given up. None means that the volume has diverged."""
        remaining = list(candidates)
        if len(remaining) > 1:
            remaining = self._not_given_up(candidates)
        return remaining[0] if len(remaining) == 1 else None


@dataclass(frozen=True)
class _UnboundVolume(_Volume):
    """A volume without a binding: it is new, it was never bound, or a swarm from a backup has forgotten it."""

    def locate(self) -> Found | Doubt | None:
        candidates = self._candidates()
        if not candidates:
            return self._without_candidate()
        owners = self._owners_after_interruption(candidates)
        if self._not_given_up(owners):
            return _lost(self.name, self.census, owners, sorted(candidates))
        return self._choose(candidates)

    def _candidates(self) -> set[str]:
        unasked_after_a_task = set(self.known.history).difference(self.census.stocks)
        candidates = self._hosts_with_data() | unasked_after_a_task | self._silent_among(self.known.homes)
        if self.known.shared and self.known.running:  # the other copies belong to other services
            return set(self.known.running)
        return candidates

    def _owners_after_interruption(self, candidates: set[str]) -> list[str]:
        """Return the hosts with the data of an interrupted move or restore, if the usable copies were never bound.

        A swarm from a backup does not know that operation, and starts the service empty on any host.
        """
        usable = [self.census.usable(self.name, host) for host in candidates]
        if any(copy is None or copy.marker for copy in usable):
            return []
        if not any(copy.filled and copy.marker for copy in self.census.copies(self.name, Kind.INCOMING)):
            return []
        return [copy.host for copy in older_copies(self.census, self.name) if copy.host not in candidates]

    def _choose(self, candidates: set[str]) -> Found | Doubt | None:
        host = self._sole_candidate(candidates)
        if host is None:
            return _diverged(self.known, self.census, sorted(candidates))
        is_member = host in self.known.nodes
        if is_member and host in self.census.stocks:
            return _found_on(host, _candidate_copy(self.known, self.census, host), candidates)
        if self._is_given_up(host):
            return None
        if is_member:
            return _silent(self.name, self.census, [host])
        return _outside_swarm(self.name, self.census, host)

    def _without_candidate(self) -> Found | Doubt | None:
        """Treat the volume as new only if all hosts that fit have answered, and all older copies are given up."""
        unasked = self._not_given_up(host for host in self.known.possible if host not in self.census.stocks)
        if unasked:
            return _silent(self.name, self.census, unasked)
        with_older_copy = [copy.host for copy in older_copies(self.census, self.name)]
        if not with_older_copy:
            return None
        if fall_back := _fall_back(self.known, self.census, self.limits):
            return fall_back
        if self._not_given_up(with_older_copy):
            return _lost(self.name, self.census, with_older_copy, [])
        return None


@dataclass(frozen=True)
class _BoundVolume(_Volume):
    """A volume whose binding names a host, its home. The binding is outdated if the swarm is from a backup."""

    binding: Binding

    def locate(self) -> Found | Doubt:
        candidates = self._candidates()
        if self._is_missing() and not self._is_given_up(self._home):
            return _lost(self.name, self.census, [self._home], sorted(candidates))
        if self._home_has_other_data and not self._is_given_up(self._home):
            return _recreated(self.known, self.census, self._home, sorted(candidates))
        if unasked := self._not_given_up(self._other_silent_homes() - candidates):
            return _silent(self.name, self.census, unasked)
        if not candidates:
            return self._without_candidate()
        if len(candidates) > 1 or self.known.free:
            candidates |= self._silent_after_roaming()
        return self._choose(candidates)

    @property
    def _home(self) -> str:
        return self.binding.host

    @property
    def _home_copy(self) -> Copy | None:
        return self.census.usable(self.name, self._home)

    def _candidates(self) -> set[str]:
        candidates = self._rivals() | self._heirs
        if self._home_may_have_data:
            candidates.add(self._home)
        return candidates

    def _is_missing(self) -> bool:
        return not (self._home_may_have_data or self._heirs)

    @cached_property
    def _home_has_other_data(self) -> bool:
        """True if the bound copy was deleted, and the volume has been filled again. The marker went with the copy."""
        copy = self._home_copy
        return bool(self._was_marked and copy and copy.filled and not copy.marker and not self._heirs)

    @property
    def _was_marked(self) -> bool:
        return bool(self.binding.copy or _unfinished_targets(self.known, self.census))

    def _rivals(self) -> set[str]:
        """Return the other hosts with a copy that the services of this volume may have written."""
        hosts = self._hosts_with_data()
        if self.known.shared:  # the other copies belong to other services
            hosts &= self._hosts_of_writers()
        if self._home_may_have_data and not self.binding.is_moving:  # a swarm from a backup does not know that move
            hosts.update(_unmounted(self.known, self.census))
        return hosts - self._dismissed - {self._home}

    def _hosts_of_writers(self) -> set[str]:
        if self.known.free:
            return {*self.known.running, *self.known.history}
        return set(self.known.running)

    @cached_property
    def _heirs(self) -> set[str]:
        """Hosts to which the data has moved since the binding."""
        elsewhere = [copy for copy in self.census.copies(self.name, DATA) if copy.host != self._home]
        if self.binding.copy:
            return {copy.host for copy in elsewhere if copy.comes_from(self.binding.copy)}
        return {copy.host for copy in elsewhere if self._follows_unmarked_home(copy)}

    def _follows_unmarked_home(self, copy: Copy) -> bool:
        """Return True if the data has moved to a copy, judging by what the home has left. Release 0.3 had no IDs."""
        if not copy.filled or copy.host in self.binding.stale:
            return False
        if self._home_copy and self._home_copy.filled:
            return False
        if self._home_has_stale_copy():
            return True
        return self._home_can_tell() and self._home_copy is None and copy.marker is not None

    @cached_property
    def _dismissed(self) -> set[str]:
        """Hosts whose copy an earlier update has given up, unless the services or the data have returned there."""
        return set(self.binding.abandoned).difference(self.known.running, self._heirs)

    @cached_property
    def _home_may_have_data(self) -> bool:
        copy = self._home_copy
        if copy is None and self._heirs:
            return False
        if not self._home_can_tell():
            return True
        if copy and (copy.filled or copy.marker):
            return True
        return self._was_never_written() or self._has_lost_only_its_pin()

    def _has_lost_only_its_pin(self) -> bool:
        """Return True if the service of a deleted pin still runs. No container mounts a pin, so a prune deletes it."""
        is_in_use = self._home in self.known.running and not self.known.rejoined
        return is_pin(self.name) and is_in_use and not self.census.copies(self.name)

    def _was_never_written(self) -> bool:
        """Return True if an empty home is no loss. Release 0.3 left the creation of a volume to its first container."""
        if self._was_marked or self._home_has_stale_copy():
            return False
        may_have_been_erased = self.known.rejoined or self._home in self.known.history
        return self._home_copy is not None or not may_have_been_erased

    def _home_can_tell(self) -> bool:
        """Return True if the home has answered, and keeps the volume in Docker's directory."""
        return self._home in self.census.stocks and not self.census.is_remote(self.name, [self._home])

    def _home_has_stale_copy(self) -> bool:
        return any(copy.host == self._home for copy in self.census.copies(self.name, Kind.STALE))

    def _other_silent_homes(self) -> set[str]:
        """Return the hosts that had the volume, and must be asked before the binding is trusted."""
        silent = self._silent_among(self.known.homes) - self._dismissed
        if self._home in self.census.silent and self._is_given_up(self._home):
            return silent  # that consent may be for an earlier loss
        # In a restored swarm, the home may have a usable copy that a volume backup has replaced since.
        return silent if self.known.rejoined else silent.intersection(self.known.unasked)

    def _silent_after_roaming(self) -> set[str]:
        """Return the silent members on which a service may have written while no constraint held it."""
        return self._silent_members().intersection(self.known.history) - self._dismissed

    def _choose(self, candidates: set[str]) -> Found | Doubt:
        if self._home_has_other_data and not self._not_given_up(candidates):
            return self._after_deletion(candidates | self._dismissed)
        host = self._sole_candidate(candidates)
        if host is None:
            return _diverged(self.known, self.census, sorted(candidates))
        if host == self._home:
            return _found_on(host, self._home_copy, candidates | self._dismissed)
        if host not in self.known.nodes:
            return _outside_swarm(self.name, self.census, host)
        if host in self.census.silent and not self._is_given_up(host):
            return _chosen_but_silent(self.known, self.census, host, sorted(candidates))
        return _found_on(host, _candidate_copy(self.known, self.census, host), candidates | self._dismissed)

    def _after_deletion(self, holders: set[str]) -> Found | Doubt:
        """Continue with an older copy, or with the home's present data: the settings give up the deleted data."""
        fall_back = _fall_back(self.known, self.census, self.limits)
        if isinstance(fall_back, Found):
            return _found_on(fall_back.host, fall_back.copy, holders)
        return fall_back or _found_on(self._home, self._home_copy, holders)

    def _without_candidate(self) -> Found | Doubt:
        """Continue with an older copy, or start empty: the data is missing, and the settings give it up."""
        # It may have moved since the binding, and an installation erases all signs of that.
        if unasked := self._not_given_up(self._silent_members() - self._dismissed):
            return _silent(self.name, self.census, unasked)
        if fall_back := _fall_back(self.known, self.census, self.limits):
            return fall_back
        return Found(self._home, given_up=tuple(sorted(self._dismissed)), lost=True)


def _found_on(host: str, copy: Copy | None, holders: set[str]) -> Found:
    """Make the copy of one host current, and give up those of the other holders."""
    is_older = copy is not None and copy.kind is not DATA
    return Found(host, copy, given_up=tuple(sorted(holders - {host})), lost=is_older)


def _candidate_copy(known: Evidence, census: Census, host: str) -> Copy | None:
    own = census.usable(known.volume, host)
    return own if own and own.filled else _unmounted(known, census).get(host, own)


def _unmounted(known: Evidence, census: Census) -> dict[str, Copy]:
    """Return, by host, the copies that may be current although no container can mount them."""
    return _survivors(known, census) | census.stranded(known.volume)


def _survivors(known: Evidence, census: Census) -> dict[str, Copy]:
    """Return, by host, what moves have made of the bound copy, if that was deleted and its host has new data."""
    binding = known.binding
    own = census.usable(known.volume, binding.host) if binding else None
    if binding is None or own is None or own.marker:
        return {}
    marked = (copy for copy in older_copies(census, known.volume) if copy.marker)
    # Release 0.3 had no IDs. Each marked copy is later than such a binding, and a move marks its source first.
    return {copy.host: copy for copy in marked if not binding.copy or copy.comes_from(binding.copy)}


def _unfinished_targets(known: Evidence, census: Census) -> list[str]:
    """Return the hosts to which a later release has begun to copy a volume whose binding is from release 0.3.

    Such a move has marked its source, although a swarm from a backup knows no ID.
    """
    binding = known.binding
    if binding is None or binding.copy:
        return []
    begun = (copy for copy in census.copies(known.volume, Kind.INCOMING) if copy.has_marker_file and not copy.marker)
    return [copy.host for copy in begun if copy.filled and copy.host != binding.host]


def _fall_back(known: Evidence, census: Census, limits: Limits) -> Found | Doubt | None:
    older = (one for one in older_copies(census, known.volume) if one.host in known.nodes)
    copy = next((one for one in older if f"{one.host}/{one.volume}" in limits.fall_back), None)
    chosen = [one for one in limits.fall_back if one.partition("/")[2] == known.volume]
    if copy or not chosen:
        return Found(copy.host, copy, lost=True) if copy else None
    host = chosen[0].partition("/")[0]
    why = f"cannot continue with an older copy on {host}: that host has none, or does not answer"
    cure = f"correct that; or remove `{chosen[0]}` from `limits.fall_back` in the stack file"
    return Doubt(why, cure, (host,), (), missing=True)


def _silent(name: str, census: Census, hosts: Collection[str]) -> Doubt:
    why = f"may be on {', '.join(hosts)}, which does not answer"
    others = (one.host for one in census.copies(name, DATA) if one.filled)
    cure = "run `pulumi up --refresh`, which starts it"
    if out := [f"{host} is {how}" for host, how in census.silent.items() if host in hosts and how != UNREACHABLE]:
        cure = f"{', '.join(out)}: undo that for one update, so that it can be asked"
    return Doubt(why, cure, (*hosts, *others), (give_up(hosts, [name]),))


def _outside_swarm(name: str, census: Census, host: str) -> Doubt:
    if census.silent.get(host, UNREACHABLE) != UNREACHABLE:  # no update joins a host that is on hold or lost
        return _silent(name, census, [host])
    why, cure = f"may be on {host}, which is not in the swarm", "run `pulumi up --refresh`, which joins it"
    return Doubt(why, cure, (host,), (give_up([host], [name]),))


def _chosen_but_silent(known: Evidence, census: Census, host: str, candidates: Collection[str]) -> Doubt:
    """Return the doubt about a copy that cannot get the binding until its host answers. That host must not leave."""
    doubt = _silent(known.volume, census, [host])
    others = [other for other in _eligible(known, census, candidates) if other != host]
    return replace(doubt, choices=tuple(_keep_choices(known.volume, others, candidates)) or doubt.choices)


def _eligible(known: Evidence, census: Census, hosts: Collection[str]) -> list[str]:
    """Leave out the lost hosts. That of the binding stays, because a backup or an older copy can replace its data."""
    home = known.binding and known.binding.host
    return [host for host in hosts if host == home or census.silent.get(host) != LOST]


def _keep_choices(name: str, hosts: Collection[str], gone: Collection[str] = ()) -> list[Choice]:
    return [
        Choice(f"continue with the copy on {host}", entries(sorted({*hosts, *gone} - {host}), [name])) for host in hosts
    ]


def _diverged(known: Evidence, census: Census, hosts: Collection[str]) -> Doubt:
    name = known.volume
    choices = _keep_choices(name, _eligible(known, census, hosts) or hosts, hosts)
    copies = tuple(_candidate_copy(known, census, host) or Copy(host, name) for host in hosts)
    cure = "compare the copies, and decide which one is current. The others are set aside, not deleted"
    if silent := sorted({*census.silent} - {*hosts}):
        cure += f". {', '.join(silent)} could not be asked, and may have another copy"
    why = f"has different copies on {', '.join(hosts)}"
    return Doubt(why, cure, tuple(hosts), tuple(choices), copies)


def _lost(name: str, census: Census, hosts: Collection[str], rivals: Collection[str]) -> Doubt:
    """Return the doubt about data that is gone.

    :param hosts: those that had it last.
    :param rivals: hosts with a usable copy that did not come from it.
    """
    older = [] if rivals else older_copies(census, name)
    choices = _keep_choices(name, rivals, hosts) or [*fall_back_choices(name, older, hosts), give_up(hosts, [name])]
    copies = (*(census.usable(name, host) or Copy(host, name) for host in rivals), *older)
    cure = restore_by_hand(min(hosts))
    if silent := sorted(census.silent):
        cure = f"bring back {', '.join(silent)}, to which it may have moved; or {cure}"
    why = f"is no longer on {', '.join(hosts)}"
    return Doubt(why, cure, (*hosts, *rivals, *silent), tuple(choices), copies, missing=True)


def _recreated(known: Evidence, census: Census, home: str, candidates: Collection[str]) -> Doubt:
    """Return the doubt about a volume that was deleted on its host, and has other data there now."""
    name, rivals = known.volume, [host for host in candidates if host != home]
    older = [] if rivals else older_copies(census, name)
    holders = sorted({*candidates, *_unfinished_targets(known, census)})
    choices = (
        *_keep_choices(name, _eligible(known, census, rivals), candidates),
        *fall_back_choices(name, older, [home]),
        Choice(
            f"continue with the present data on {home} instead, or after a restore by hand", entries(holders, [name])
        ),
    )
    copies = (*(_candidate_copy(known, census, host) or Copy(host, name) for host in candidates), *older)
    why = f"was deleted on {home}, and has other data now"
    return Doubt(why, restore_by_hand(home), tuple(candidates), choices, copies, missing=True)
