"""Report of expired certificates, and of engines that accept the certificates of hosts. No I/O."""

from metalswarm.cluster.verdict import Check
from metalswarm.docker.spec import ACCEPTS_HOSTS
from metalswarm.pki.expiry import Expiry
from metalswarm.settings.spec import EngineRule, HostSpec


def expired_check(expiry: Expiry) -> Check:
    return Check("certificate expired", False, str(expiry), expiry.next_step)


def accepting_check(host: HostSpec, version: str) -> Check:
    """Describe such an engine. An update restarts it, unless it is kept."""
    edit = f"remove `pools.{host.pool}.engine` from the stack file" if host.engine is EngineRule.KEEP else ""
    return Check(f"{version}, accepts hosts", False, ACCEPTS_HOSTS, edit)
