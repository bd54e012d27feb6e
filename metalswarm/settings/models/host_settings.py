"""Settings that hosts get. Each has one entry here, with the commands that read and change it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from pydantic import Field, create_model

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.rules import Rules, problem


@dataclass(frozen=True)
class HostSetting:
    """A setting of a host's system.

    :ivar kind: type of its values, with their rules.
    :ivar allowed: describes them.
    :ivar read: shell command that prints the value.
    :ivar change: shell command that gets the new value as `$1`.
    """

    kind: Any
    allowed: str
    read: str
    change: str


_TIME_ZONES = "a name that `timedatectl list-timezones` prints, such as Europe/Berlin"


def _time_zone(value: str) -> str:
    if not re.fullmatch(r"[A-Za-z][\w+-]*(/[\w+-]+)*", value):
        raise problem("is not allowed", _TIME_ZONES)
    return value


SETTINGS: Mapping[str, HostSetting] = {
    "timezone": HostSetting(
        kind=Annotated[str, Rules(_time_zone)],
        allowed=_TIME_ZONES,
        read="timedatectl show --property=Timezone --value",
        change='timedatectl set-timezone "$1" && sync /etc/',
    ),
}


_FIELDS: Mapping[str, Any] = {
    name: (setting.kind | None, Field(default=None, description=setting.allowed)) for name, setting in SETTINGS.items()
}
HostSettingsModel = create_model("HostSettingsModel", __base__=Model, **_FIELDS)
