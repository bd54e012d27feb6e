"""Identification of found machines by a login to their BMCs: over IPMI, else Redfish; MACs always over Redfish."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any
from uuid import UUID

from metalswarm.bmc.errors import failure
from metalswarm.bmc.inspect import LoggedIn, inspect_bmc
from metalswarm.bmc.ipmi.channel import GET_MAC, decode_mac
from metalswarm.bmc.ipmi.commands import GET_SYSTEM_GUID, likely_uuid, readings, spell_guid
from metalswarm.bmc.ipmi.fru import read_fru
from metalswarm.bmc.jump import SshSource, route_to
from metalswarm.bmc.limits import RateLimit, SessionLimits
from metalswarm.bmc.quirks import treatment_of
from metalswarm.bmc.redfish.connection import ROOT, RedfishConnection
from metalswarm.bmc.redfish.http import Http
from metalswarm.bmc.redfish.identifiers import host_macs, macs_of, read_cards, text_of, uuid_of
from metalswarm.bmc.redfish.systems import device_of, link_to, member_paths, systems_of
from metalswarm.bmc.redfish.tls import Trust
from metalswarm.bmc.rmcp.udp import Unreachable, resolve
from metalswarm.commands.discover.match import Found, Machine, ScanOptions
from metalswarm.errors import BmcError, BmcFault, Cancelled, SettingsError
from metalswarm.parallel import in_parallel
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.limits import Limits
from metalswarm.settings.values.identifiers import own_serial, same_serial, same_uuid
from metalswarm.wait import Run

# Some BMCs need a second or more for each resource, and have a dozen resources for network cards.
_SECONDS = 120.0
_SESSION_SECONDS = 3600.0
_INTERVAL = 0.05
_MOST_SYSTEMS = 64


@dataclass(frozen=True)
class Systems:
    """Systems of one BMC.

    :ivar machines: readable systems by Id, or by path if several have the same Id.
    :ivar unshown: causes for the others, by Id or path.
    """

    machines: Mapping[str, Machine] = field(default_factory=dict)
    unshown: Mapping[str, str] = field(default_factory=dict)

    @property
    def several(self) -> bool:
        return len(self.machines) + len(self.unshown) > 1


def _ask_each(connection: RedfishConnection, root: Mapping[str, Any], paths: Mapping[str, str]) -> Systems:
    machines: dict[str, Machine] = {}
    refused: dict[str, BmcError] = {}
    for name, path in paths.items():
        try:
            machines[name] = _ask(connection, root, path)
        except BmcError as error:
            if error.fault is BmcFault.AUTH:
                raise
            refused[name] = error
    if refused and not machines:
        raise next(iter(refused.values()))
    host = f"BMC {connection.address.host}: "
    return Systems(machines, {name: error.brief.removeprefix(host) for name, error in refused.items()})


def ids_of(paths: Iterable[str]) -> dict[str, str]:
    """Map the Id of each system, the last part of its path, to the path. Ambiguous Ids are replaced by the path."""
    known = {path.rstrip("/"): path for path in paths}
    ids = {short: short.rpartition("/")[2] for short in known}
    often = Counter(each.lower() for each in ids.values())
    return {ids[short] if often[ids[short].lower()] == 1 else short: path for short, path in known.items()}


def _ask(connection: RedfishConnection, root: Mapping[str, Any], path: str) -> Machine:
    system = connection.get(path).json()
    manager: dict[str, Any] = {}
    cards: list[Mapping[str, Any]] = []
    own: list[Mapping[str, Any]] = []
    try:
        cards += read_cards(connection, system)
        if manager_path := link_to(system, "Links", "ManagedBy"):
            manager = connection.get(manager_path).json()
            own += read_cards(connection, manager)
    except BmcError as error:
        # The machine is identified already, so missing MACs are no error. A refused login is.
        if error.fault is BmcFault.AUTH:
            raise
    return machine_of(root, system, manager, cards, own)


def machine_of(
    root: Mapping[str, Any],
    system: Mapping[str, Any],
    manager: Mapping[str, Any],
    cards: Sequence[Mapping[str, Any]],
    own: Sequence[Mapping[str, Any]],
) -> Machine:
    """Build a machine from Redfish resources (DSP0268: ServiceRoot, ComputerSystem, Manager, EthernetInterface).

    :param cards: network cards of the host.
    :param own: network cards of the BMC.
    """
    treatment = treatment_of(device_of(root, system))
    serials = [own_serial(text_of(system.get(name))) for name in (treatment.serial, "SerialNumber")]
    uuid = uuid_of(system)
    return Machine(
        maker=text_of(system.get("Manufacturer")) or text_of(root.get("Vendor")),
        product=text_of(system.get("Model")),
        firmware=text_of(manager.get("FirmwareVersion")),
        serial=serials[0],
        serials=tuple(dict.fromkeys(serial for serial in serials if serial)),
        guid=uuid.hex if uuid else "",
        uuid=str(uuid) if uuid else "",
        uuids=(str(uuid), str(UUID(bytes=uuid.bytes_le))) if uuid else (),
        mac=next(iter(macs_of(own)), ""),
        macs=host_macs(cards),
        power=text_of(system.get("PowerState")).lower(),
    )


# FRU data are read 16 bytes at a time.
_IPMI_SECONDS = 60.0


def _read_ipmi(opened: LoggedIn) -> Machine:
    """Read as much as possible. If the BMC stops answering, keep the values read so far."""
    connection = opened.connection
    seen: dict[str, object] = {}
    try:
        identity = opened.bmc.identity()
        seen |= {"maker": identity.manufacturer, "product": identity.product, "firmware": identity.firmware}
        seen["power"] = str(opened.bmc.power())
        reply = connection.request(GET_SYSTEM_GUID, "Get System GUID")
        guid = reply.data[:16] if reply.code == 0 and spell_guid(reply.data[:16]) else connection.guid
        seen |= {"guid": spell_guid(guid), "uuid": likely_uuid(guid), "uuids": readings(guid)}
        reply = connection.request(GET_MAC, "Get LAN Configuration Parameters")
        seen["mac"] = decode_mac(reply.data) if reply.code == 0 else ""
        fru = read_fru(connection)
        seen |= {"serial": fru.serial, "serials": fru.serials}
        seen |= {key: value for key, value in (("maker", fru.maker), ("product", fru.product)) if value}
    except BmcError:
        if not seen:
            raise
    return Machine(**seen)  # type: ignore[arg-type]


_MOST_CHARACTERS = 300


def log_in(
    found: Sequence[Found],
    options: ScanOptions,
    *,
    pins: Mapping[str, str],
    credentials: Credentials,
    run: Run,
    ssh: SshSource | None,
) -> list[Found]:
    """Log in to all found BMCs and add their machines. A Redfish-only BMC gives one result for each system.

    The password is sent only if the certificate is pinned, signed by a trusted authority, or accepted by `trust_shown`.
    After a refused login no other protocol is tried.

    :param pins: fingerprints from inventories, by address.
    :raises SettingsError: the credential profile is missing.
    :raises Cancelled: the run was cancelled.
    """
    limits = Limits()
    budget = SessionLimits(sessions=limits.bmc_sessions, per_subnet=limits.bmc_per_subnet)
    caller = _Caller(options, pins, credentials, budget, run, ssh)
    answers = in_parallel(lambda index: caller.ask(found[index]), range(len(found)), limit=64)
    return [system for systems in answers.values() for system in systems]


@dataclass(frozen=True)
class _Caller:
    options: ScanOptions
    pins: Mapping[str, str]
    credentials: Credentials
    budget: SessionLimits
    run: Run
    ssh: SshSource | None

    def ask(self, found: Found) -> list[Found]:
        """Identify one BMC. Its errors do not affect the others."""
        try:
            return self._ask(found)
        except Cancelled, SettingsError:
            raise
        except Exception as error:
            return [replace(found, trouble=_invalid_answer(error))]

    def _ask(self, found: Found) -> list[Found]:
        if not found.ipmi:
            return self._systems(found)
        try:
            machine = self._over_ipmi(found)
        except BmcError as error:
            return [replace(found, trouble=_cause(found, error))]
        seen = replace(found, machine=machine)
        return [self._with_macs(seen, machine) if found.redfish else seen]

    def _systems(self, found: Found) -> list[Found]:
        try:
            systems = self._over_redfish(found)
        except BmcError as error:
            return [replace(found, trouble=_cause(found, error))]
        if not systems.machines:
            return [replace(found, trouble="has no system")]
        found = replace(
            found,
            vouched=not self._trust(found).fingerprint,
            unshown="; ".join(f"{name}: {why}" for name, why in systems.unshown.items()),
        )
        if not systems.several:
            return [replace(found, machine=machine, sole=name) for name, machine in systems.machines.items()]
        return [replace(found, machine=machine, system=name) for name, machine in systems.machines.items()]

    def _with_macs(self, found: Found, machine: Machine) -> Found:
        try:
            systems = self._over_redfish(found)
        except BmcError as error:
            return replace(found, unread=_cause(found, error))
        except Cancelled, SettingsError:
            raise
        except Exception as error:  # the values read over IPMI remain valid
            return replace(found, unread=_invalid_answer(error))
        if not systems.machines:
            return replace(found, unread="has no system")
        fitting = [each for each in systems.machines.values() if not systems.several or _same(each, machine)]
        if len(fitting) != 1:
            number = len(systems.machines) + len(systems.unshown)
            return replace(found, unread=f"the machine does not match exactly one of the BMC's {number} systems")
        machine = replace(machine, macs=fitting[0].macs)
        return replace(found, machine=machine, both=not systems.several, vouched=not self._trust(found).fingerprint)

    def _over_ipmi(self, found: Found) -> Machine:
        """Log in over IPMI and read the machine's identity. Missing values stay empty.

        :raises BmcError: the login failed; a refused one is not repeated.
        """
        address, deadline = self._address(found, found.port, BmcProtocol.IPMI), self.run.deadline(_SESSION_SECONDS)
        with (
            inspect_bmc(
                address, credentials=self.credentials, budget=self.budget, lock_deadline=deadline, ssh=self.ssh
            ) as held,
            held.login(self.run.deadline(_IPMI_SECONDS), timeout=self.options.login_timeout) as opened,
        ):
            return _read_ipmi(opened)

    def _over_redfish(self, found: Found) -> Systems:
        """Log in over Redfish and read every system of the BMC. Missing values stay empty.

        :raises BmcError: CERTIFICATE: nothing was sent. Others: the login failed, or no system could be read.
        """
        address, trust = self._address(found, found.redfish_port, BmcProtocol.REDFISH), self._trust(found)
        try:
            endpoint = resolve(address.address, address.port, route_to(address, self.ssh))
        except Unreachable as error:
            raise failure(address, BmcFault.UNREACHABLE, "its name cannot be resolved", seen=str(error)) from None
        login = self.credentials.bmc(address.credentials)
        with self.budget.hold(endpoint, address, self.run.deadline(_SESSION_SECONDS)):
            deadline = self.run.deadline(_SECONDS)
            http = Http(endpoint, address.address, address.host, trust, deadline)
            timeout = self.options.login_timeout
            connection = RedfishConnection(address, login, http, deadline, timeout=timeout, pace=RateLimit(_INTERVAL))
            try:
                root = connection.get(ROOT, public=True).json()
                connection.sessions = link_to(root, "Links", "Sessions") or connection.sessions
                paths = ids_of(islice(member_paths(connection, systems_of(root)), _MOST_SYSTEMS))
                return _ask_each(connection, root, paths)
            finally:
                connection.close()

    def _address(self, found: Found, port: int, protocol: BmcProtocol) -> BmcAddress:
        return BmcAddress(found.address, found.address, port, protocol, self.options.profile, jump=self.options.jump)

    def _trust(self, found: Found) -> Trust:
        shown = found.redfish.fingerprint if found.redfish and self.options.trust_shown else ""
        return Trust(self.pins.get(found.address) or shown, self.options.ca)


def _same(one: Machine, other: Machine) -> bool:
    by_uuid = any(same_uuid(uuid, one.uuid) for uuid in other.uuids)
    return by_uuid or any(same_serial(mine, theirs) for mine in one.serials for theirs in other.serials)


def _invalid_answer(error: Exception) -> str:
    return f"invalid answers: {type(error).__name__}: {error}"[:_MOST_CHARACTERS]


def _cause(found: Found, error: BmcError) -> str:
    words = error.what.removeprefix(f"BMC {found.address}: ")
    if error.fault is not BmcFault.CERTIFICATE:
        return words
    # Without this the error would read as if the BMC had refused the login.
    trust = "Use --ca FILE, --trust-shown, or a fingerprint in --inventory"
    return f"{words} ({error.seen}); no password was sent. {trust}"
