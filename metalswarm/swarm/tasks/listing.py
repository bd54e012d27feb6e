"""Services as the managers list them."""

from metalswarm.model.entries import Entry
from metalswarm.model.service import Service


def service_of(entry: Entry) -> Service:
    return Service.of(entry)
