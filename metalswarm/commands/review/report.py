"""Report of a preview: everything that an update does to hosts, and the settings that cause it."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from metalswarm.actions import Action
from metalswarm.masking import masked
from metalswarm.settings.codec import decode, encode
from metalswarm.settings.secrets.seeds import describe_number

_MESSAGE = "metalswarm report: "

Settings = Mapping[str, Any]
"""Settings of a stack, as :func:`metalswarm.settings.codec.plain_values` returns them."""


@dataclass(frozen=True)
class Report:
    """Everything that an update does to hosts.

    :ivar lines: summary of the preview.
    :ivar erased: hosts whose disks are erased.
    :ivar drifted: outputs of each host that have drifted; `begun` after an interrupted update.
    :ivar edited: the settings or Compose files differ from those of the last update.
    :ivar settings: old and new value of each changed setting, by host.
    :ivar will, may: actions of all lines, as in :class:`metalswarm.actions.Step`.
    """

    lines: tuple[str, ...] = ()
    erased: tuple[str, ...] = ()
    drifted: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    edited: bool = False
    settings: Mapping[str, Mapping[str, tuple[str, ...]]] = field(default_factory=dict)
    will: tuple[Action, ...] = ()
    may: tuple[Action, ...] = ()

    def masked(self) -> Report:
        """Return the report without secrets."""
        settings = {
            host: {key: tuple(map(masked, values)) for key, values in changes.items()}
            for host, changes in self.settings.items()
        }
        return replace(self, lines=tuple(map(masked, self.lines)), settings=settings)

    def message(self) -> str:
        """Return the log message that carries the report to `metalswarm plan`.

        The engine masks secrets in a message, also in one that is JSON as Go writes it. It would mask `true`, too.
        """
        text = json.dumps({**encode(self), "edited": int(self.edited)}, ensure_ascii=False)
        for character in "<>&":
            text = text.replace(character, f"\\u{ord(character):04x}")
        return _MESSAGE + text

    @classmethod
    def read(cls, message: str) -> Report | None:
        """Read a log message; return None for any other message."""
        return decode(cls, json.loads(message.removeprefix(_MESSAGE))) if message.startswith(_MESSAGE) else None


def changed_settings(last: Settings, now: Settings) -> dict[str, dict[str, tuple[str, str]]]:
    """Compare the settings of each host; return old and new value by host and setting.

    :param last: settings of the last update; empty before the first one.
    """
    found = {}
    before, after = last.get("hosts", {}), now["hosts"]
    for host in {**before, **after}:
        old, new = (dict(flat_settings(values)) for values in _compared(last, now, before.get(host), after.get(host)))
        keys = dict.fromkeys([*old, *new])
        changed = {key: (old.get(key, ""), new.get(key, "")) for key in keys if old.get(key, "") != new.get(key, "")}
        if changed:
            found[host] = changed
    return found


def _compared(last: Settings, now: Settings, old: Settings | None, new: Settings | None) -> tuple[Settings, Settings]:
    """Return the settings of a host that say something about its change, of the last update and of this one."""
    if not (old and new):
        return _brief(last, old), _brief(now, new)
    was, will = _own(last, old), _own(now, new)
    # A host shares settings with others only since it has the same purpose.
    if {old["purpose"], new["purpose"]} <= {"docker", "swarm"}:
        was["docker"], will["docker"] = last["docker"], now["docker"]
    if old["cluster"] and old["cluster"] == new["cluster"]:
        was["consul"], will["consul"] = last["consul"], now["consul"]
        for key in _SHARED:
            path = f"clusters.{will['cluster']}.{key}"
            was[path], will[path] = (_cluster(of, one)[key] for of, one in ((last, old), (now, new)))
            if key == "identity":
                for each in (was, will):
                    each[path] = {kind: describe_number(number) for kind, number in each[path].items()}
    return was, will


_SHARED = ("swarm", "consul", "manager", "identity")
"""Settings of a cluster that all its hosts share."""

_ROLES = {"is_manager": "manager", "is_consul_server": "Consul server", "is_container_manager": "container manager"}


def _brief(settings: Settings, host: Settings | None) -> Settings:
    """Return what matters of a host that is added or removed."""
    return {"pool": host["pool"], "cluster": _cluster(settings, host).get("name")} if host else {}


def _cluster(settings: Settings, host: Settings) -> Settings:
    found: Settings = settings["clusters"].get(host["cluster"], {})
    return found


def _own(settings: Settings, host: Settings) -> dict[str, Any]:
    """Return a host's settings with the names that users know."""
    own = {key: value for key, value in host.items() if key not in ("name", "access", "pool_on_stuck", *_ROLES)}
    own["cluster"] = _cluster(settings, host).get("name")
    own["role"] = [role for key, role in _ROLES.items() if host[key]] or (["worker"] if host["cluster"] else [])
    own["on_stuck"] = host["on_stuck"] or host["pool_on_stuck"]
    own["address"] = host["access"].get("outer") or host["access"]["address"]
    own["ssh"] = {key: value for key, value in host["access"].items() if key not in ("host", "address", "outer")}
    own["ssh"]["address"] = own["ssh"].pop("ssh_address", None)
    own["bmc"] = {key: value for key, value in (host["bmc"] or {}).items() if key != "host"}
    # A host's part in the backups is derived from settings of the cluster, which have their own lines.
    own["features"] = {name: feature for name, feature in host["features"].items() if name != "backups"}
    if closed := host["features"].get("closed_ports"):  # every member has it, and most of it is derived
        written = {key: closed[key] for key in ("containers", "admins", "members") if key in closed}
        own["features"]["closed_ports"] = written if closed["enabled"] else {"enabled": False}
    return own


def flat_settings(value: Any, path: str = "", *, floats: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each setting.

    :param floats: format of floating-point numbers outside lists.
    """
    if isinstance(value, Mapping):
        for key, member in value.items():
            yield from flat_settings(member, f"{path}.{key}" if path else str(key), floats=floats)
    elif isinstance(value, list):
        yield path, ", ".join(map(str, value))
    elif type(value) is float:
        yield path, format(value, floats)
    elif value is not None:
        yield path, json.dumps(value) if isinstance(value, bool) else str(value)
