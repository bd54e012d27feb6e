"""The certificates and routes of a cluster, and whether its proxies serve them."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from metalswarm.advice import TEST_CONNECTIONS
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.features.https.containers import general_cure
from metalswarm.features.https.files import COMMAND
from metalswarm.features.https.managers import ask_exposed, ask_managers, ask_proxies, read_gateways, read_log
from metalswarm.features.https.program.plan import DomainReport
from metalswarm.features.https.program.routes import (
    CLOSED,
    PARTLY_CLOSED,
    REJECTED,
    RouteFault,
    RouteReport,
    is_enabled,
)
from metalswarm.features.https.spec import NAME
from metalswarm.features.https.trusted_ranges import relayed_ranges
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.masking import masked_output
from metalswarm.model.finding import REFRESH, UPDATE, Cure, Finding, Look, Run
from metalswarm.settings.spec import ClusterSpec
from metalswarm.swarm.managers import ReachableManagers

# Traefik notices a new or stopped task within a second or two.
_RECHECK_SECONDS = 3.0
_CHECK_NETWORK = Cure(TEST_CONNECTIONS, " between the hosts")
_RETRIES = ". The cluster also retries by itself"


@dataclass(frozen=True)
class DomainStatus:
    """A domain on all managers.

    :ivar report: that of `host`, which has the newest certificate.
    :ivar lagging: managers whose proxies do not serve that certificate.
    """

    report: DomainReport
    host: str
    lagging: tuple[str, ...]

    def problem(self, cluster: str) -> Finding | None:
        report, domain = self.report, self.report.domain
        subject = f"domain {domain}"
        if report.fault and report.is_own:
            cure = Cure(t"replace its file and key in `clusters.{cluster}.https.certificates`, and run {UPDATE}")
            return Finding.fault("own-certificate", subject, f"{cluster}: {report.fault}", cure)
        if report.fault or not report.expires:
            text = f"{cluster}: {report.fault or f'{domain} has no certificate yet'}"
            return Finding.fault("certificate-order", subject, text, self._renewal(cluster))
        if self.lagging:
            text = f"{cluster}: the current certificate for {domain} is not served by {', '.join(self.lagging)}"
            return Finding.fault("certificate-not-served", subject, text, Cure.from_text(read_log(self.lagging[0])))
        return None

    def _renewal(self, cluster: str) -> Cure:
        domain = self.report.domain
        word = f'"{domain}"' if "*" in domain else domain
        renew = Run.on_host(self.host, f"{COMMAND.installed} renew {word}")
        if self.report.by_dns:
            return Cure(
                t"when the DNS provider publishes records for {domain}, run {renew}",
                remark=t". If the fault is in `clusters.{cluster}.https.dns` or its secret, correct it and run "
                t"{UPDATE} instead",
            )
        return Cure(t"when {domain} leads to port 80 of the managers, run {renew}", remark=_RETRIES)


@dataclass(frozen=True)
class Routes:
    """The routes of a cluster.

    :ivar answers: see :func:`ask_proxies`.
    """

    cluster: str
    answers: Mapping[str, RouteReport | str]

    def reports(self) -> dict[str, RouteReport]:
        return {host: answer for host, answer in self.answers.items() if isinstance(answer, RouteReport)}

    def faults(self) -> list[RouteFault]:
        """Return each fault once, although several proxies have it."""
        return [*{fault.text: fault for report in self.reports().values() for fault in report.faults}.values()]

    def hosts_with(self, fault: RouteFault) -> list[str]:
        return [host for host, report in self.reports().items() if fault.text in (own.text for own in report.faults)]

    @property
    def are_sound(self) -> bool:
        return bool(self.reports()) and not self.faults()

    def problems(self) -> list[Finding]:
        return [*map(self.problem_of, self.faults()), *self.unknown()]

    def problem_of(self, fault: RouteFault) -> Finding:
        finding, hosts = route_finding(fault, fault.service), self.hosts_with(fault)
        if len(hosts) == len(self.reports()):
            return replace(finding, text=f"{self.cluster}: {finding.text}")
        return replace(finding, text=f"{self.cluster}: on {', '.join(hosts)}, {finding.text}", cure=_CHECK_NETWORK)

    def unknown(self) -> Iterator[Finding]:
        """Yield the managers that gave no answer."""
        for host, why in self.answers.items():
            if isinstance(why, str):
                what = f"{self.cluster}: the routes of the proxy on {host} are unknown: {why}"
                yield Finding.fault("routes-unknown", f"host {host}", what, Cure("run ", REFRESH))

    def warnings(self) -> list[str]:
        services = {domain: name for report in self.reports().values() for domain, name in report.uncertified.items()}
        return [
            f"{self.cluster}: the proxy routes {domain} to {service}, but no certificate is ordered for it. "
            f"List all domains of {service} in its label `metalswarm.certificates`"
            for domain, service in sorted(services.items())
        ]

    def statuses(self) -> dict[str, int]:
        """Return the applications' own answers, by URL."""
        return dict(sorted(answer for report in self.reports().values() for answer in report.answers.items()))


def route_finding(fault: RouteFault, service: str) -> Finding:
    """Return a fault with the cure for that service."""
    plain = Look(f"make {service} speak plain HTTP on the port in its labels, or correct that port")
    code, cure = {
        REJECTED: ("route-rejected", Cure(Look(f"correct the Traefik labels of {service}"))),
        CLOSED: ("route-closed", Cure(Look(general_cure(service, fault.port)))),
        PARTLY_CLOSED: ("route-partly-closed", _CHECK_NETWORK),
    }.get(fault.kind, ("route-protocol", Cure(plain)))
    text = f"{fault.text}: {masked_output(fault.reason)}" if fault.reason else fault.text
    return Finding.fault(code, f"service {service}", text, cure)


@dataclass(frozen=True)
class HttpsStatus(FeatureStatus):
    """The domains of a cluster.

    :ivar answers: see :func:`ask_managers`.
    :ivar proxies: see :func:`ask_proxies`.
    :ivar wants_api: `https.options` turns Traefik's API on, so a router may lead to it.
    :ivar leaks: ranges that trust strangers, and keys that an earlier seed has exposed.
    """

    key = NAME

    cluster: str
    answers: Mapping[str, list[DomainReport] | str]
    proxies: Mapping[str, RouteReport | str] = field(default_factory=dict)
    wants_api: bool = False
    leaks: Sequence[Finding] = ()

    @property
    def routes(self) -> Routes:
        """A manager that gave no certificates either is reported only once."""
        silent = {host for host, answer in self.answers.items() if isinstance(answer, str)}
        return Routes(self.cluster, {host: answer for host, answer in self.proxies.items() if host not in silent})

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

    def problems(self) -> list[Finding]:
        if not self.answers:
            what = f"{self.cluster}: the HTTPS certificates are unknown, because no manager could be asked"
            return [Finding.fault("certificates-unknown", f"cluster {self.cluster}", what, TEST_CONNECTIONS)]
        certificates = filter(None, (domain.problem(self.cluster) for domain in self.domains()))
        return [*self.routes.problems(), *self._published_api(), *certificates, *self.leaks, *self._unknown()]

    def _unknown(self) -> Iterator[Finding]:
        for host, why in self.answers.items():
            if isinstance(why, str):
                what = f"{self.cluster}: the HTTPS certificates of {host} are unknown: {why}"
                yield Finding.fault("certificates-unknown", f"host {host}", what, Cure("run ", REFRESH))

    def _published_api(self) -> Iterator[Finding]:
        routers = {router for report in self.routes.reports().values() for router in report.api_routers}
        for router in () if self.wants_api else sorted(routers):
            what = (
                f"{self.cluster}: the router {router} publishes Traefik's API, which shows all routes and credentials"
            )
            cure = Cure(Look(f"remove the labels `traefik.http.routers.{router}.*` from their service"))
            yield Finding.fault("api-published", f"router {router}", what, cure)

    def lines(self) -> list[str]:
        good = (domain.report for domain in self.domains() if not domain.problem(self.cluster))
        errors = ((url, status) for url, status in self.routes.statuses().items() if status >= 500)
        return [
            *(f"{self.cluster}: https://{report.domain} has a certificate until {report.expires}" for report in good),
            *(
                f"{self.cluster}: the proxy reaches {url}, but the application answers {status}"
                for url, status in errors
            ),
            *self.routes.warnings(),
            *self._shared_address(),
        ]

    def _shared_address(self) -> Iterator[str]:
        if domains := [domain.report.domain for domain in self.domains() if domain.report.has_ipv6]:
            yield (
                f"{self.cluster}: the last certificate order found an AAAA record for {', '.join(domains)}. Visitors "
                "who reach a manager by IPv6 all have the address of Docker's gateway, so they share one rate limit"
            )

    def to_dict(self) -> dict[str, Any]:
        domains = {
            domain.report.domain: {"expires": domain.report.expires or None, "good": not domain.problem(self.cluster)}
            for domain in self.domains()
        }
        routes = {"answers": self.routes.statuses(), "faults": [problem.text for problem in self.routes.problems()]}
        return {"cluster": self.cluster, "domains": domains, "routes": routes, "good": not self.problems()}


def observe(ctx: Context, view: ClusterView) -> HttpsStatus | None:
    """Return None for a cluster without `https`."""
    cluster = view.cluster
    if cluster.https is None:
        return None
    proxies = ask_proxies(ctx, cluster)
    if Routes(cluster.name, proxies).faults():
        ctx.run.pause(_RECHECK_SECONDS)
        proxies = ask_proxies(ctx, cluster)
    wants_api = any(option.lower().startswith("--api") for option in cluster.https.options)
    ranges = relayed_ranges(cluster.https, _running_labels(ctx, cluster), partial(read_gateways, ctx, cluster))
    leaks = [*(replace(one, text=f"{cluster.name}: {one.text}") for one in ranges), *exposed_keys(ctx, cluster)]
    return HttpsStatus(cluster.name, ask_managers(ctx, cluster), proxies, wants_api, leaks)


def _running_labels(ctx: Context, cluster: ClusterSpec) -> dict[str, Mapping[str, str]]:
    """Return the labels of the routed services. A swarm that does not list them has a finding of its own."""
    with suppress(ClusterError, HostError), ReachableManagers(ctx, cluster.id).open(None) as found:
        services = found[0].services() if found else ()
        return {service.name: service.labels for service in services if is_enabled(service.labels)}
    return {}


def exposed_keys(ctx: Context, cluster: ClusterSpec) -> list[Finding]:
    revoke = Run.on_host(cluster.managers[0], f"{COMMAND.installed} revoke")
    cure = Cure("when that cause has ended, run ", revoke, remark=_RETRIES)
    texts = (f"{cluster.name}: {line}" for line in ask_exposed(ctx, cluster))
    return [Finding.fault("key-exposed", f"cluster {cluster.name}", text, cure) for text in texts]
