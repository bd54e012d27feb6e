"""Decisions about the certificate service of a manager."""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum
from urllib.parse import urlsplit

from metalswarm.actions import Line
from metalswarm.cluster.verdict import Difference
from metalswarm.features.contract import Feature, Plan
from metalswarm.features.https.files import COMMAND, PROGRAM, PROXY_FILES, UNITS
from metalswarm.features.https.spec import NAME, HttpsRole
from metalswarm.host.script import revision_of


class State(StrEnum):
    MISSING = "is missing"
    OTHER_FILES = "has other files"
    NO_PROGRAM = "lacks lego, openssl or python3"
    STOPPED = "is stopped or disabled"
    INSTALLED = "is installed"


class Https(Feature[HttpsRole, State]):
    name = NAME
    removable = True
    spec_type = HttpsRole
    revision = revision_of(COMMAND.text, *PROGRAM.values(), *PROXY_FILES.values(), *UNITS.values())

    def describe(self, old: HttpsRole | None, new: HttpsRole | None, *, first: bool) -> Line:
        if new is None:
            return Line("the HTTPS certificates and their keys are deleted, and their renewal is removed")
        issuer = f"{urlsplit(new.server).netloc} (account {new.email})"
        if old is None:
            return Line(f"lego, openssl and python3 are installed, to obtain HTTPS certificates from {issuer}")
        if old.server != new.server:
            return Line(f"the HTTPS certificates are replaced with new ones from {issuer}")
        if old.seed_number != new.seed_number:
            return Line(f"the HTTPS certificates are replaced with new ones from {issuer}, which have new keys")
        if replace(old, proxies=new.proxies) == new:
            return Line("the list of HTTPS proxies is updated")
        return Line(f"the renewal of HTTPS certificates from {issuer} is updated")

    def plan(self, spec: HttpsRole | None, seen: State) -> Plan:
        wanted = State.INSTALLED if spec else State.MISSING
        return Plan(() if seen is wanted else (Difference(NAME, f"its certificate service {seen}"),))


FEATURE = Https()
