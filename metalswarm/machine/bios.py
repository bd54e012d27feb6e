"""BIOS settings of one host, in its vendor's names. The BMC keeps changes as pending until the next boot."""

import re
from collections.abc import Mapping
from difflib import get_close_matches

from metalswarm.bmc.interface import Bios, BiosValue, Bmc, HasBios
from metalswarm.cluster.verdict import Difference
from metalswarm.context import Context
from metalswarm.errors import PlanRefused
from metalswarm.machine.identity import refuse_other_machine
from metalswarm.settings.access import BmcAddress, BmcProtocol

# A change takes this many times the requests of a read.
_STAGE_VISITS = 3
_BOOLEANS = {"true": True, "false": False}


def read_bios(ctx: Context, bmc: BmcAddress, wanted: Mapping[str, BiosValue]) -> dict[str, BiosValue]:
    """Read the current values of the wanted names. Pending values are not included.

    :raises PlanRefused: a name is unknown, or the BMC has no BIOS settings, as over IPMI.
    :raises BmcError: a failed request.
    """
    if not wanted:
        return {}
    _refuse_ipmi(bmc)
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc)) as session:
        return _known(bmc.host, wanted, _bios_of(bmc, session).current())


def stage_bios(
    ctx: Context, bmc: BmcAddress, wanted: Mapping[str, BiosValue], *, write: bool = True
) -> tuple[str, ...]:
    """Make the next boot use the wanted values, and return the names that need this boot. Safe to repeat.

    A pending change away from a wanted value is taken back, which needs no boot.

    :param write: False only raises the refusals.
    :raises PlanRefused: as :func:`read_bios`, or a value has the wrong type. Nothing was written.
    :raises HostError: NOT_OURS: the BMC belongs to another machine. Nothing was written.
    :raises BmcError: a failed request, or the BMC does not take a value.
    """
    if not wanted:
        return ()
    _refuse_ipmi(bmc)
    with ctx.bmcs.open(bmc, deadline=ctx.run.deadline(ctx.fleet.deadlines.bmc * _STAGE_VISITS)) as session:
        refuse_other_machine(ctx, bmc, session)
        bios = _bios_of(bmc, session)
        current = _known(bmc.host, wanted, bios.current())
        typed = {name: _typed(bmc.host, name, value, current[name]) for name, value in wanted.items()}
        changed = tuple(name for name, value in typed.items() if value != current[name])
        if bios.writable and write:
            bios.stage(typed)
        elif changed and not bios.writable:
            raise PlanRefused(
                f"its BMC takes no changes of BIOS settings: {', '.join(map(str, differing(wanted, current)))}",
                host=bmc.host,
                next_step="change them in the server's BIOS setup, or update the BMC's firmware",
            )
        return changed


def differing(wanted: Mapping[str, BiosValue], current: Mapping[str, BiosValue]) -> tuple[Difference, ...]:
    """Return each wanted value that is not current. 1, 1.0 and "1" are the same value."""
    return tuple(
        Difference(name, _text(current.get(name, "not set")), _text(value))
        for name, value in wanted.items()
        if name not in current or _text(current[name]) != _text(value)
    )


def _text(value: BiosValue | float) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return str(int(value) if isinstance(value, float) and value.is_integer() else value)


def _typed(host: str, name: str, value: BiosValue, current: BiosValue) -> BiosValue:
    """Convert a value to the type of the current one, because BMCs refuse any other."""
    text = _text(value)
    if isinstance(current, bool):
        if text in _BOOLEANS:
            return _BOOLEANS[text]
        allowed = "true or false"
    elif isinstance(current, int):
        if re.fullmatch(r"0|-?[1-9][0-9]*", text):
            return int(text)
        allowed = "a whole number"
    elif isinstance(value, bool) and current not in _BOOLEANS:
        allowed = "a string. Put words like On, Off, Yes and No in quotes"
    else:
        return text
    raise PlanRefused(
        f"the BIOS setting {name} cannot be {text}",
        host=host,
        seen=f"{name}: {_text(current)}",
        next_step=f"change `bios.{name}` for {host} in the stack file to {allowed}",
    )


def _known(host: str, wanted: Mapping[str, BiosValue], shown: Mapping[str, BiosValue | None]) -> dict[str, BiosValue]:
    """Return the values of the wanted names.

    :raises PlanRefused: with all names that the BIOS does not have, or whose values cannot be compared.
    """
    if unknown := [name for name in wanted if name not in shown]:
        raise PlanRefused(
            f"its BIOS has no setting {'; '.join(name + _nearest(name, shown) for name in unknown)}",
            host=host,
            next_step=f"correct `bios` for {host} in the stack file. Use the vendor's Redfish attribute names",
        )
    found = {name: value for name in wanted if (value := shown[name]) is not None}
    if hidden := [name for name in wanted if name not in found]:
        raise PlanRefused(
            f"its BMC shows no value of the BIOS setting {', '.join(hidden)}, so a change cannot be checked",
            host=host,
            next_step=f"remove {', '.join(hidden)} from `bios` for {host} in the stack file",
        )
    return found


def _nearest(name: str, shown: Mapping[str, object]) -> str:
    names = {known.lower(): known for known in shown}
    # Vendors add prefixes and suffixes, as in Processors_HyperThreading.
    containing = sorted((known for known in names if name.lower() in known), key=len)
    near = list(dict.fromkeys([*containing, *get_close_matches(name.lower(), names, cutoff=0.5)]))[:3]
    return f" (nearest: {', '.join(names[known] for known in near)})" if near else ""


def _refuse_ipmi(bmc: BmcAddress) -> None:
    if bmc.protocol is BmcProtocol.IPMI:
        raise PlanRefused(
            "BIOS settings need Redfish, but its BMC is set to IPMI",
            host=bmc.host,
            next_step=f"set `hosts.{bmc.host}.bmc.protocol: redfish` in the inventory; or remove `bios` for "
            f"{bmc.host} from the stack file",
        )


def _bios_of(bmc: BmcAddress, session: Bmc) -> Bios:
    remove = f"remove `bios` for {bmc.host} from the stack file"
    if not isinstance(session, HasBios):
        raise PlanRefused(
            "BIOS settings need Redfish, but its BMC answers only IPMI",
            host=bmc.host,
            next_step=f"enable Redfish on the BMC at {bmc.address}, and set `hosts.{bmc.host}.bmc.protocol: redfish` "
            f"in the inventory; or {remove}",
        )
    bios = session.bios()
    if bios is None or not bios.current():
        raise PlanRefused(
            "its BMC shows no BIOS settings",
            host=bmc.host,
            next_step=f"{remove}. Some BMCs show them only with a license, or after the server has booted once",
        )
    return bios
