"""Report of expired certificates, and of engines that accept the certificates of hosts. No I/O."""

from metalswarm.cluster.verdict import Check
from metalswarm.commands.status.findings import Code, faulty
from metalswarm.docker.spec import ACCEPTS_HOSTS
from metalswarm.model.finding import Edit, Finding
from metalswarm.settings.spec import EngineRule, HostSpec


def expired_check(expired: Finding) -> Check:
    return Check("certificate expired", False, expired.text, expired.next_step())


def accepting_check(host: HostSpec, version: str) -> Check:
    """Describe such an engine. An update restarts it, unless it is kept."""
    edit = str(Edit(f"pools.{host.pool}.engine", None)) if host.engine is EngineRule.KEEP else ""
    return faulty(version, Code.ACCEPTS_HOSTS, ACCEPTS_HOSTS, edit)
