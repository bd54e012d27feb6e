"""The certificates of a cluster, and whether its proxies serve them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from metalswarm.advice import Problem, on_host
from metalswarm.context import Context
from metalswarm.features.https.files import COMMAND
from metalswarm.features.https.managers import ask_managers, read_log
from metalswarm.features.https.program.plan import DomainReport
from metalswarm.features.https.spec import NAME
from metalswarm.features.status import ClusterView, FeatureStatus


@dataclass(frozen=True)
class DomainStatus:
    """A domain on all managers.

    :ivar report: that of `host`, which has the newest certificate.
    :ivar lagging: managers whose proxies do not serve that certificate.
    """

    report: DomainReport
    host: str
    lagging: tuple[str, ...]

    def problem(self, cluster: str) -> Problem | None:
        report, domain = self.report, self.report.domain
        if report.fault and report.is_own:
            step = f"replace its file and key in `clusters.{cluster}.https.certificates`, and run `pulumi up`"
            return Problem(f"{cluster}: {report.fault}", step)
        if report.fault or not report.expires:
            renew = on_host(self.host, f"{COMMAND.installed} renew {domain}")
            step = f"when {domain} leads to port 80 of the managers, run {renew}. The cluster also retries by itself"
            return Problem(f"{cluster}: {report.fault or f'{domain} has no certificate yet'}", step)
        if self.lagging:
            what = f"{cluster}: the current certificate for {domain} is not served by {', '.join(self.lagging)}"
            return Problem(what, read_log(self.lagging[0]))
        return None


@dataclass(frozen=True)
class HttpsStatus(FeatureStatus):
    """The domains of a cluster.

    :ivar answers: see :func:`ask_managers`.
    """

    key = NAME

    cluster: str
    answers: Mapping[str, list[DomainReport] | str]

    @property
    def subject(self) -> str:
        return "HTTPS"

    def domains(self) -> Iterator[DomainStatus]:
        by_domain: dict[str, dict[str, DomainReport]] = {}
        for host, answer in self.answers.items():
            for report in () if isinstance(answer, str) else answer:
                by_domain.setdefault(report.domain, {})[host] = report
        for reports in by_domain.values():
            host, newest = max(reports.items(), key=lambda item: (item[1].expires, item[1].fault))
            lagging = (name for name, report in reports.items() if report.is_stale or report.expires != newest.expires)
            yield DomainStatus(newest, host, tuple(lagging))

    def problems(self) -> list[Problem]:
        if not self.answers:
            what = f"{self.cluster}: the HTTPS certificates are unknown, because no manager could be asked"
            return [Problem(what, "run `metalswarm doctor`, which tests the connections")]
        unknown = [
            Problem(f"{self.cluster}: the HTTPS certificates of {host} are unknown: {why}", "run `pulumi up --refresh`")
            for host, why in self.answers.items()
            if isinstance(why, str)
        ]
        return [*filter(None, (domain.problem(self.cluster) for domain in self.domains())), *unknown]

    def lines(self) -> list[str]:
        good = (domain.report for domain in self.domains() if not domain.problem(self.cluster))
        return [f"{self.cluster}: https://{report.domain} has a certificate until {report.expires}" for report in good]

    def to_dict(self) -> dict[str, Any]:
        domains = {
            domain.report.domain: {"expires": domain.report.expires or None, "good": not domain.problem(self.cluster)}
            for domain in self.domains()
        }
        return {"cluster": self.cluster, "domains": domains, "good": not self.problems()}


def observe(ctx: Context, view: ClusterView) -> HttpsStatus | None:
    """Return None for a cluster without `https`."""
    return HttpsStatus(view.cluster.name, ask_managers(ctx, view.cluster)) if view.cluster.https else None
