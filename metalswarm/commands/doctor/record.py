"""Recording of a BMC's answers in the format of `tests/recorded`. Changes nothing on the BMC."""

import re
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from metalswarm.bmc.ipmi.client import IpmiBmc
from metalswarm.bmc.pool import BmcPool
from metalswarm.bmc.redfish.connection import ROOT, RedfishConnection
from metalswarm.bmc.redfish.systems import link_to, members_of, next_page
from metalswarm.commands.doctor.anonymize import anonymize
from metalswarm.errors import BmcError, BmcFault
from metalswarm.settings.access import BmcAddress, BmcProtocol
from metalswarm.wait import Progress, Run

ORIGIN = "Recorded from a BMC by `metalswarm doctor --record`."
_SECONDS = 900.0
_MOST_RESOURCES = 1000
_FORBIDDEN = 403
_WANTED = re.compile(r"/redfish/v1/(Systems|Chassis|Managers)(/|$)", re.IGNORECASE)
# These are private, or large and of no use to Metalswarm.
_LEFT_OUT = re.compile(
    r"/(Entries|Logs|Jobs|Sensors|Oem|Attributes|NetworkProtocol|SecureBootDatabases"
    r"|\w*(Account|Session|Certificate|License|Registr|Security)\w*)(/|$)",
    re.IGNORECASE,
)


def record_bmc(pool: BmcPool, address: BmcAddress, run: Run, secrets: Iterable[str]) -> dict[str, Any]:
    """Return the answers of a BMC, over the protocol that an update would try first.

    :param secrets: texts that the result must not contain.
    :raises BmcError: the BMC cannot be reached, is not trusted, or refuses the login.
    """
    head = {"origin": ORIGIN, "sources": ["the BMC's own answers"]}
    deadline = run.deadline(_SECONDS)
    with pool.used(address, deadline=deadline) as used:
        if used.protocol is BmcProtocol.IPMI:
            with pool.open(used, deadline=deadline) as bmc:
                assert isinstance(bmc, IpmiBmc)
                return head | bmc.raw_answers()
        with pool.redfish_connection(used, deadline=deadline) as connection:
            tree = _Tree(connection)
            tree.read()
    answers = anonymize({"resources": tree.resources, "refused": tree.refused}, (*secrets, address.address))
    return {**head, "behaviour": {}, "unread": len(tree.waiting), **answers}


@dataclass
class _Tree:
    """Resources of a Redfish service, read from the root downwards.

    :ivar refused: status and body of the other answers, by path.
    :ivar waiting: paths that are not read yet.
    """

    connection: RedfishConnection
    resources: dict[str, dict[str, Any]] = field(default_factory=dict)
    refused: dict[str, dict[str, Any]] = field(default_factory=dict)
    waiting: deque[str] = field(default_factory=deque)
    _known: set[str] = field(default_factory=set)

    def read(self) -> None:
        connection = self.connection
        root = connection.get(ROOT, public=True).json()
        connection.sessions = link_to(root, "Links", "Sessions") or connection.sessions
        self._add(ROOT, root)
        progress = Progress("its BMC is recorded", connection.deadline, connection.address.host)
        while self.waiting and len(self.resources) < _MOST_RESOURCES and not connection.deadline.passed:
            progress.waiting("reading resources")
            path = self.waiting.popleft()
            try:
                self._read_resource(path)
            except BmcError as error:
                if error.fault in (BmcFault.AUTH, BmcFault.CERTIFICATE, BmcFault.JUMP, BmcFault.NO_SLOT):
                    raise
                self.refused[path.rstrip("/")] = {"status": error.code, "body": {}}

    def _read_resource(self, path: str) -> None:
        # Sent once, because a resource that is never served must not use up the time of the others.
        answer = self.connection.request("GET", path, f"read {path}", repeatable=False, final=(_FORBIDDEN,))
        resource = answer.json()
        if not answer.ok:
            self.refused[path.rstrip("/")] = {"status": answer.status, "body": resource}
            return
        if next_page(resource):
            resource["Members"] = list(members_of(self.connection, path))
            del resource["Members@odata.nextLink"]
        self._add(path, resource)

    def _add(self, path: str, resource: dict[str, Any]) -> None:
        self.resources[path.rstrip("/")] = resource
        for link in _links(resource):
            if _WANTED.match(link) and not _LEFT_OUT.search(link) and link.rstrip("/") not in self._known:
                self._known.add(link.rstrip("/"))
                self.waiting.append(link)


def _links(value: object) -> Iterator[str]:
    if isinstance(value, list):
        for inner in value:
            yield from _links(inner)
    elif isinstance(value, dict):
        for key in ("@odata.id", "@Redfish.ActionInfo"):
            yield link_to({"@odata.id": value.get(key)})
        yield from _links(list(value.values()))
