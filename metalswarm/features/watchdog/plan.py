"""The watchdog, which every member has."""

from metalswarm.features.every_member import OfEveryMember
from metalswarm.features.watchdog.files import PROGRAM


class Watchdog(OfEveryMember):
    name = subject = "watchdog"
    revision = PROGRAM.revision


FEATURE = Watchdog()
