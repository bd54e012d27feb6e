"""The setting `fence` of an evicted host."""

from enum import StrEnum


class Fence(StrEnum):
    """Power-off of an evicted host. bmc: the update cuts its power. confirmed: you have done that yourself."""

    BMC = "bmc"
    CONFIRMED = "confirmed"
