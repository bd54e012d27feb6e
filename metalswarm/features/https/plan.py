"""Decisions about the certificate service of a manager."""

from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import urlsplit

from metalswarm.actions import Step
from metalswarm.features.https.files import PROGRAM
from metalswarm.features.https.spec import NAME, HttpsRole
from metalswarm.features.program_plan import ProgramFeature


class Https(ProgramFeature[HttpsRole]):
    name = NAME
    subject = "certificate service"
    spec_type = HttpsRole

    @property
    def revision(self) -> str:
        return PROGRAM.revision

    def describe(self, old: HttpsRole | None, new: HttpsRole | None, *, first: bool) -> Step:
        if new is None:
            return Step("the HTTPS certificates and their keys are deleted, and their renewal is removed")
        issuer = f"{urlsplit(new.server).netloc} (account {new.email})"
        if old is None:
            lego = f"lego {new.lego.version} is downloaded, and" if new.lego else "lego,"
            how = f", by DNS records at {new.dns.provider}" if new.dns else ""
            return Step(f"{lego} openssl and python3 are installed, to obtain HTTPS certificates from {issuer}{how}")
        changes = [*_method_changes(old, new)]
        if old.server != new.server:
            changes.append(f"the HTTPS certificates are replaced with new ones from {issuer}")
        elif old.seed_number != new.seed_number:
            changes.append(f"the HTTPS certificates are replaced with new ones from {issuer}, which have new keys")
            changes.append("the old certificates and the old account are then revoked")
        elif replace(old, proxies=new.proxies) == new:
            changes.append("the list of HTTPS proxies is updated")
        return Step("; ".join(changes) or f"the renewal of HTTPS certificates from {issuer} is updated")


def _method_changes(old: HttpsRole, new: HttpsRole) -> Iterator[str]:
    if old.lego != new.lego:
        yield f"lego {new.lego.version} is downloaded" if new.lego else "the distribution's lego is installed and used"
    if new.dns is None:
        if old.dns:
            yield "HTTPS certificates are validated on port 80 again, and the DNS provider's credentials are deleted"
    elif old.dns != new.dns:
        which = f" in {', '.join(new.dns.zones)}" if new.dns.zones else ""
        yield f"HTTPS certificates{which} are validated by DNS records at {new.dns.provider}; valid ones stay"
    elif old.method != new.method and old.lego == new.lego:
        yield f"the DNS provider {new.dns.provider} gets the new value of secret {new.dns.credentials}"


FEATURE = Https()
