"""Settings that hosts get. Each has one entry here, with the commands that read and change it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from pydantic import Field, create_model

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.rules import matching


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


_TIME_ZONE = matching(r"[A-Za-z][\w+-]*(/[\w+-]+)*", "is not allowed", _TIME_ZONES)


SETTINGS: Mapping[str, HostSetting] = {
    "timezone": HostSetting(
        kind=Annotated[str, _TIME_ZONE],
        allowed=_TIME_ZONES,
        read="timedatectl show --property=Timezone --value",
        change='timedatectl set-timezone "$1" && sync /etc/',
    ),
}


_FIELDS: Mapping[str, Any] = {
    name: (setting.kind | None, Field(default=None, description=setting.allowed)) for name, setting in SETTINGS.items()
}
HostSettingsModel = create_model("HostSettingsModel", __base__=Model, **_FIELDS)
