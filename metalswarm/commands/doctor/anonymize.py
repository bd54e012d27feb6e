"""Removal of secrets and identifiers from Redfish resources, so that they can be published. No I/O.

Vendors put anything anywhere. So a text stays only in a known property, and known identifiers are replaced even there.
"""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

from metalswarm.settings.values.identifiers import own_uuid

_REMOVED = "removed"
_PUBLIC = re.compile(
    r"@odata\.(id|type)|.*@odata\.nextLink|@Redfish\.ActionInfo|target|.*AllowableValues|MessageId|code"
    r"|Id|MemberId|Name|Manufacturer|Vendor|Model|Product|\w*Version|\w*Types?|\w*State|Health\w*|Severity"
    r"|BootSourceOverride\w+|PowerRestorePolicy|IndicatorLED|IntrusionSensor|\w*ApplyTimes?|ConnectedVia"
    r"|TransferMethod|LinkStatus|ServiceLabel|DeviceLocator"
)
_PRIVATE = re.compile(
    r"(serial_?(number|num|no)?|sku|[ug]uid|(asset|service)tag|servicecode|ppid|nodeid|durablename|ww[np]?n"
    r"|address|(host|user|server|domain|dns)name|fqdn|password|secret|token|latitude|longitude|(?-i:SN))$",
    re.IGNORECASE,
)
_HARMLESS = frozenset({"", "enabled", "disabled", "on", "off", "auto", "none", "uefi", "legacy", "unknown"})
_MAC = r"(?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2}"
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_IP = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}|(?:[0-9a-f]{0,4}:){2,7}[0-9a-f]{1,4}", re.IGNORECASE)
# Other values, like "1" or "N/A", would be found in unrelated texts.
_DISTINCT = re.compile(r".{4,}|[a-z]\w\d")
_NAMED_BY_OWNER = re.compile(r"/(Volumes|LogicalDrives)/", re.IGNORECASE)


def anonymize(document: dict[str, Any], secrets: Iterable[str]) -> dict[str, Any]:
    """Return a copy without private values. Equal identifiers get equal aliases, so links stay valid.

    :param secrets: further texts to remove wherever they occur.
    """
    identifiers = set(filter(_DISTINCT.fullmatch, _identifiers(document)))
    identifiers |= {re.sub("[:-]", "", text) for text in identifiers if re.fullmatch(f"{_MAC}|{_UUID}", text)}
    # A private property may hold a word like "Storage", which must stay in paths and as the name of a link.
    link_names = set(re.findall(r'"([a-z]+)": \{"@odata\.id"', json.dumps(document).lower()))
    aliases = _Aliases({*(identifiers - _HARMLESS - link_names), *filter(None, secrets)})
    return {key: aliases.clean(key, value) for key, value in document.items()}


def _identifiers(document: dict[str, Any]) -> Iterator[str]:
    """Yield the private texts, and those of their parts that vendors also use alone."""
    texts = list(_texts("", document))
    models = {text for key, text in texts if key in ("Model", "Manufacturer")}
    for key, text in texts:
        # Dell's SKU is the service tag, while other vendors repeat the model there.
        if not _PRIVATE.search(key) or _is_placeholder(key, text) or (key == "SKU" and text in models):
            continue
        yield text
        if "serial" in key.lower():
            yield from text.split(".")
        elif key.lower().endswith(("hostname", "fqdn")):
            yield text.partition(".")[0]


def _texts(key: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _texts(name, inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _texts(key, inner)
    elif isinstance(value, str):
        yield key, value.strip().lower()


def _is_placeholder(key: str, text: str) -> bool:
    """Return True for a value like "To be filled by O.E.M.", which may be the very fault that is reported."""
    return key in ("SerialNumber", "SKU", "UUID") and not own_uuid(text)


class _Aliases:
    def __init__(self, private: Iterable[str]) -> None:
        # A host that is named `system` must not change the word `Systems`.
        texts = [
            rf"(?<![a-z]){text}(?![a-z])" if text.isalpha() else re.escape(text)
            for text in sorted(private, key=len, reverse=True)
        ]
        self._private = re.compile("|".join([_UUID, _MAC, *texts]), re.IGNORECASE)
        self._numbers: dict[str, int] = {}

    def clean(self, key: str, value: object) -> object:
        if isinstance(value, dict):
            if "Name" in value and _NAMED_BY_OWNER.search(str(value.get("@odata.id", key))):
                value = value | {"Name": _REMOVED}
            return {self._replace(name): self.clean(name, inner) for name, inner in value.items()}
        if isinstance(value, list):
            return [self.clean(key, inner) for inner in value]
        if isinstance(value, str):
            return self._text(key, value)
        return 0 if type(value) in (int, float) and _PRIVATE.search(key) else value

    def _text(self, key: str, text: str) -> str:
        if _PRIVATE.search(key):
            return text if not text.strip() or _is_placeholder(key, text) else self._alias(text.strip())
        if key == "Name":
            text = _IP.sub(_REMOVED, text)
        if _PUBLIC.fullmatch(key) or text.lower() in _HARMLESS:
            return self._replace(text)
        return _REMOVED

    def _replace(self, text: str) -> str:
        return self._private.sub(lambda match: self._alias(match[0]), text)

    def _alias(self, text: str) -> str:
        """Return a numbered alias. That of a MAC or a UUID has its form."""
        text = text.lower()
        number = self._numbers.setdefault(text, len(self._numbers) + 1)
        if re.fullmatch(_MAC, text):
            return f"02:00:00:{number.to_bytes(3).hex(':')}"
        if re.fullmatch(_UUID, text):
            return f"7e57ab1e-5a3c-4d21-8b96-{number:012x}"
        return f"ALIAS{number:04d}"
