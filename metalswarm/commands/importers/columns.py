"""Titles that other programs and people give to the same column."""

import re
from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum

from metalswarm.commands.importers.rows import Row, ip_in
from metalswarm.errors import InputError


class Field(StrEnum):
    """Kind of value in a column."""

    NAME = "name"
    ADDRESS = "address"
    BMC = "BMC"
    BMC_TYPE = "type of the BMC"
    BMC_PORT = "port of the BMC"
    BMC_SYSTEM = "Redfish system"
    BMC_USER = "user of the BMC"
    BMC_PASSWORD = "password of the BMC"  # noqa: S105
    MAC = "MAC addresses"
    SERIAL = "serial number"
    UUID = "UUID"
    RACK = "rack"
    SSH_ADDRESS = "SSH address"
    SSH_USER = "SSH user"
    SSH_PORT = "SSH port"

    @property
    def key(self) -> str:
        """Name for the option `--column`."""
        return self.name.lower().replace("_", "-")


Named = Mapping[Field, str]
"""Titles of the columns that the user has named."""


_ADDRESS = "(ip|ip4|ipv4|ipv4address|addr|address|ipaddr|ipaddress|host|hostname|url)"
_BMC = "(bmc|ipmi|idrac|drac|ilo|imm|xcc|cimc|irmc|lom|oob|outofband)"
_POWER = f"({_BMC}|redfish|pm|power|powerparameterspower)"
_FOR_SSH = "ansiblehost|ansiblesshhost|(open)?sshaddress"
# Titles in lower case, without spaces and punctuation. Of equally suitable columns, the first pattern's wins.
_TITLES: Mapping[Field, tuple[str, ...]] = {
    Field.NAME: (
        "hostname|ansiblehostname|inventoryhostname",
        "name|host|server|node|machine|device|system",
        "(server|node|machine|device|system|computer|host)name",
        "fqdn|dnsname",
    ),
    Field.ADDRESS: (
        _FOR_SSH,
        "(primary|host|server|os|system)?(ip|ipv4|ip4|ipaddr|ipaddress|ipv4address|ip4address)",
        "address|hostaddress|serveraddress|ipaddresses|privateaddress",
    ),
    Field.BMC: (f"{_BMC}{_ADDRESS}?|(redfish|pm|power|powerparameterspower){_ADDRESS}",),
    Field.BMC_TYPE: (f"{_POWER}(type|protocol|driver)",),
    Field.BMC_PORT: (f"{_POWER}port",),
    Field.BMC_SYSTEM: (f"{_POWER}system(id)?|powerparametersnodeid",),
    Field.BMC_USER: (f"{_POWER}(user|username|login)",),
    Field.BMC_PASSWORD: (f"{_POWER}(pass|password|pwd)",),
    Field.MAC: (
        r"(nic|pxe|boot|lan|eth|host|system|server|nics|ports?|bootinterface|interfaceset)?\d*mac(s|addr|address|addresses)?\d*"
        "|portsaddress",
    ),
    Field.SERIAL: ("serial|serialnumber|serialno|serialnr|sn|servicetag",),
    Field.UUID: ("(system|smbios|hardware|bios)?uuid",),
    Field.RACK: ("rack|rackname", "rackdisplay", "rack(no|nr|number|id)"),
    # It gets this column only if another one has the address.
    Field.SSH_ADDRESS: (_FOR_SSH,),
    Field.SSH_USER: ("ansibleuser|ansiblesshuser|(open)?sshuser|sshusername",),
    Field.SSH_PORT: ("ansibleport|ansiblesshport|(open)?sshport",),
}


# Maps of Kubernetes and Ironic around the values.
_AROUND = re.compile(r"^(spec|metadata|driver_info)\.")
# A list of several makers has these columns once for each maker.
_OF_BMC = (Field.BMC, Field.BMC_TYPE, Field.BMC_PORT, Field.BMC_SYSTEM, Field.BMC_USER, Field.BMC_PASSWORD)
# Other titles that count if the list has no usual one.
_SIMILAR = {Field.ADDRESS: re.compile(r"(ip|ipv?4|ipaddr|ipaddress)$"), Field.MAC: re.compile(r"mac(addr|address)?$")}
_OF_OTHERS = re.compile(f"{_BMC}|redfish|mgmt|manage|power|pdu|switch|gateway|gw|router|dns|virtual|vip|floating")
_PRIVATE = re.compile("(private|internal|lan|cluster|swarm)(ip|ipv?4)?(addr|address)?")
_MAC = re.compile(r"([0-9a-f]{2}[:. -]?){6}", re.IGNORECASE)


def read_named(options: Iterable[str]) -> dict[Field, str]:
    """Read options of the form `address=Admin IP`.

    :raises InputError: one has another form, or repeats a field.
    """
    fields, named = {field.key: field for field in Field}, {}
    for option in options:
        key, _, title = (part.strip() for part in option.partition("="))
        if key not in fields or not title or fields[key] in named:
            allowed = f"FIELD=TITLE, once for each of {', '.join(fields)}"
            raise InputError([f"--column = {option}: is not a field with a title; allowed: {allowed}"])
        named[fields[key]] = title
    return named


def field_of(title: str, named: Named | None = None) -> Field | None:
    """Return what a column with this title says; None for something that Metalswarm does not use."""
    given = next((field for field, own in (named or {}).items() if own.casefold() == title.casefold()), None)
    return given or next((field for field in _TITLES if _rank(field, title) is not None), None)


def _plain(title: str) -> str:
    return re.sub("[^a-z0-9]", "", _AROUND.sub("", title).lower())


def _rank(field: Field, title: str) -> int | None:
    plain = _plain(title)
    return next((rank for rank, pattern in enumerate(_TITLES[field]) if re.fullmatch(pattern, plain)), None)


def choose_titles(rows: Iterable[Row], named: Named | None = None) -> dict[Field, tuple[str, ...]]:
    """Return the columns that are used, by field, the best one first. MAC addresses and BMCs can have several.

    :raises InputError: a named column does not exist.
    """
    columns: dict[str, list[str]] = {}
    for row in rows:
        for title, texts in row.values.items():
            columns.setdefault(title, []).extend(texts)
    given = {field: _find(field, title, columns) for field, title in (named or {}).items()}
    free = {title: texts for title, texts in columns.items() if title not in given.values()}
    chosen = {
        field: (given[field],) if field in given else _usual(field, free) or _similar(field, free) for field in Field
    }
    if chosen[Field.SSH_ADDRESS] == chosen[Field.ADDRESS]:
        del chosen[Field.SSH_ADDRESS]
    return {field: titles for field, titles in chosen.items() if titles}


def private_titles(rows: Iterable[Row]) -> list[str]:
    """Return the columns that look like the hosts' addresses in a private network."""
    cells = [(title, text) for row in rows for title, texts in row.values.items() for text in texts]
    return list(dict.fromkeys(title for title, text in cells if _PRIVATE.fullmatch(_plain(title)) and ip_in(text)))


def _find(field: Field, wanted: str, titles: Collection[str]) -> str:
    found = next((title for title in titles if title.casefold() == wanted.casefold()), None)
    if found is None:
        what = f"--column = {field.key}={wanted}: the list has no values below this title"
        raise InputError([f"{what}; allowed: {', '.join(titles)}"])
    return found


def _usual(field: Field, columns: Mapping[str, list[str]]) -> tuple[str, ...]:
    ranks = {title: rank for title in columns if (rank := _rank(field, title)) is not None}
    found = sorted(ranks, key=lambda title: ranks[title])
    if field is Field.BMC:
        # A column `iDRAC` may have the licence, and one titled `IPMI` the word "yes".
        fitting = [title for title in found if any(re.search("[a-z0-9][.:-]", text.lower()) for text in columns[title])]
        found = fitting or [title for title in found if title == "bmc" or not re.fullmatch(_BMC, _plain(title))]
    elif field is Field.SERIAL:
        found = [title for title in found if not _counts_rows(columns[title])]
    elif field is Field.ADDRESS:
        # A column `Address` may have the street. Ansible connects to `ansible_host`, whatever it is.
        found.sort(key=lambda title: ranks[title] > 0 and not any(map(_starts_with_ip, columns[title])))
    return tuple(found if field in (*_OF_BMC, Field.MAC) else found[:1])


def _counts_rows(texts: Collection[str]) -> bool:
    """Return True for a column such as `S/N` with 1, 2, 3. It may have gaps, start again, or end with a remark."""
    return 2 * sum(bool(re.fullmatch(r"#?\d{1,4}(\.0*|\))?", text)) for text in texts) >= len(texts)


def _starts_with_ip(text: str) -> bool:
    return bool(ip_in(re.split(r"[\s,;|]", text)[0]))


def _similar(field: Field, columns: Mapping[str, list[str]]) -> tuple[str, ...]:
    """Return the only column with a similar title that has another suitable value for each server."""
    if field not in _SIMILAR:
        return ()
    fits = ip_in if field is Field.ADDRESS else _MAC.fullmatch
    found = tuple(
        title
        for title, texts in columns.items()
        if _SIMILAR[field].search(_plain(title)) and not _OF_OTHERS.search(_plain(title))
        if len(set(texts)) == len(texts) and all(map(fits, texts))
    )
    return found if len(found) == 1 else ()
