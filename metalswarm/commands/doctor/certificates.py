"""Certificates of Docker Engine and Consul that expire soon or have expired."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from metalswarm.commands.doctor.report import Finding
from metalswarm.consul.renew import certificate_end as consul_end
from metalswarm.docker.config import certificate_end as engine_end
from metalswarm.pki.expiry import Expiry, expiries_of
from metalswarm.settings.spec import HostSpec
from metalswarm.ssh.session import Ssh


def observe_expiries(ssh: Ssh, host: HostSpec | None) -> tuple[Expiry, ...]:
    if host is None or not host.purpose.has_docker:
        return ()
    return expiries_of(host, datetime.now(UTC), engine=engine_end(ssh), consul=consul_end(ssh))


def certificate_findings(expiries: Iterable[Expiry]) -> Iterator[Finding]:
    for one in expiries:
        if one.expired:
            yield Finding("ssh", "certificate-expired", str(one), one.next_step)
        elif one.soon:
            yield Finding("ssh", "certificate-expiring", str(one), one.next_step, warning=True)
