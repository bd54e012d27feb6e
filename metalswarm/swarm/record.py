"""Record of a cluster's swarm in Consul. It decides which host initializes the swarm."""

import base64
import json
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress

from metalswarm.consul.api import ConsulApi
from metalswarm.consul.connect import leader_api, member_api
from metalswarm.consul.kv import delete_keys, escaped, unescaped, write_key
from metalswarm.consul.spec import NO_ARTIFACT, MemberSpec
from metalswarm.consul.state import node_checks, publish_service
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.settings.access import Access
from metalswarm.settings.sections.swarm import Identity
from metalswarm.swarm.plan import BirthRecord


class ConsulRecord:
    """Swarm record of one cluster. A write fails if another client changed the record since it was read."""

    def __init__(self, api: ConsulApi, cluster: str) -> None:
        self._api = api
        self._cluster = cluster
        self._key = f"metalswarm/{cluster}/swarm"
        self._images = f"metalswarm/{cluster}/images/"

    def read(self) -> BirthRecord | None:
        """Return the record from the leader, or None if no swarm was ever initialized."""
        return self._read()[0]

    def claim(self, host: str, *, replacing: BirthRecord | None) -> bool:
        """Record that `host` initializes the swarm. Return False if the record is not `replacing` any more."""
        return self._write(BirthRecord(host), replacing)

    def complete(self, host: str, swarm: str, *, replacing: BirthRecord | None) -> bool:
        """Record the ID of the swarm on `host`. Return False if the record is not `replacing` any more."""
        return self._write(BirthRecord(host, swarm), replacing)

    def forget(self, *, replacing: BirthRecord) -> bool:
        """Delete the record. Return False if it is not `replacing` any more."""
        seen, index = self._read()
        if seen != replacing:
            return False
        return bool(self._api.delete(f"kv/{self._key}", cas=str(index)))

    def checks(self, host: str) -> dict[str, str]:
        """Return the states of the host's checks; see :func:`node_checks`. Empty for an unknown host."""
        return node_checks(self._api, host)

    def images(self) -> dict[str, list[str]]:
        """Return the IDs of the images that `metalswarm image push` gave to the cluster, by name."""
        entries = self._api.get(f"kv/{self._images}", recurse="") or []
        return {unescaped(str(entry["Key"]).removeprefix(self._images)): _ids(entry["Value"]) for entry in entries}

    def add_image(self, name: str, ids: Collection[str]) -> None:
        """Record an image, or its new IDs."""
        write_key(self._api, self._images, name, " ".join(sorted(ids)).encode())

    def remove_image(self, name: str) -> None:
        delete_keys(self._api, f"{self._images}{escaped(name)}", f"{self._images}{name}")

    def _read(self) -> tuple[BirthRecord | None, int]:
        answer = self._api.get(f"kv/{self._key}", consistent="")
        if not answer:
            return None, 0
        entry = answer[0]
        text = base64.b64decode(entry["Value"] or "").decode("utf-8", "replace")
        return _parse(self._cluster, self._key, text), int(entry["ModifyIndex"])

    def _write(self, record: BirthRecord, replacing: BirthRecord | None) -> bool:
        seen, index = self._read()
        if seen != replacing:
            return False
        body = json.dumps({"founder": record.founder, "swarm": record.swarm}).encode()
        # cas=0 writes only where there is no entry yet.
        return bool(self._api.put(f"kv/{self._key}", body, cas=str(index)))


def _ids(value: str | None) -> list[str]:
    return base64.b64decode(value or "").decode().split()


@contextmanager
def open_record(ctx: Context, cluster: str) -> Iterator[ConsulRecord]:
    """Open a cluster's swarm record through a Consul server that knows a leader.

    :raises ClusterError: no such server within the deadline `consul`.
    """
    spec = MemberSpec.asking(ctx.fleet, cluster)
    with leader_api(ctx, spec, deadline=ctx.run.deadline(ctx.fleet.deadlines.consul), starts=True) as api:
        yield ConsulRecord(api, cluster)


def _parse(cluster: str, key: str, text: str) -> BirthRecord:
    try:
        fields = json.loads(text)
        founder, swarm = fields["founder"], fields["swarm"]
    except ValueError, KeyError, TypeError:
        login = f'eval "$(metalswarm consul {cluster} --policy global-management)"'
        raise ClusterError(
            f"the key {key} in Consul is not a valid swarm record",
            seen=text[:200],
            next_step=f"run `{login} && consul kv delete {key}`, after which the next update records the swarm again",
        ) from None
    return BirthRecord(str(founder), None if swarm is None else str(swarm))


# Time limit for the host's own agent, in seconds. After it the servers are asked.
_OWN_SECONDS = 8.0


class ReachedRecord:
    """Swarm record that reconnects for each call, so that Consul may restart while a host joins or leaves.

    It asks the host's own agent first, then the Consul servers. The agent runs as long as the host is in the swarm,
    even after the cluster's removal from the settings.

    :param identity: rotation numbers of the host's agent.
    :param timeout: seconds to find a server if the host's own agent does not answer; 0 asks only the agent.
    """

    def __init__(
        self,
        ctx: Context,
        cluster: str,
        *,
        host: str,
        access: Access,
        identity: Identity,
        timeout: float,
    ) -> None:
        self._ctx = ctx
        self._cluster = cluster
        self._timeout = timeout
        wanted = ctx.fleet.clusters.get(cluster)
        servers = {name: ctx.access(name).address for name in wanted.consul_servers} if wanted else {}
        # This spec is only for calling agents. Nothing is installed with it.
        self._spec = MemberSpec(
            host=host,
            access=access,
            cluster=cluster,
            server=False,
            servers=servers,
            datacenter="",
            artifact=NO_ARTIFACT,
            identity=identity,
        )

    def read(self) -> BirthRecord | None:
        """Return the record; see :meth:`ConsulRecord.read`.

        :raises ClusterError: neither the host's own agent nor a server answers.
        """
        return self._ask(lambda record: record.read())

    def claim(self, host: str, *, replacing: BirthRecord | None) -> bool:
        return self._ask(lambda record: record.claim(host, replacing=replacing))

    def complete(self, host: str, swarm: str, *, replacing: BirthRecord | None) -> bool:
        return self._ask(lambda record: record.complete(host, swarm, replacing=replacing))

    def checks(self, host: str) -> dict[str, str]:
        return self._ask(lambda record: record.checks(host))

    def publish_checks(self) -> None:
        """Ask the new agent of a joining host to report its checks now. If it does not answer, it reports later."""
        with suppress(HostError, ClusterError), self._own_api() as api:
            publish_service(api)

    def forget(self, *, replacing: BirthRecord) -> bool:
        return self._ask(lambda record: record.forget(replacing=replacing))

    def images(self) -> dict[str, list[str]]:
        return self._ask(lambda record: record.images())

    def _ask[T](self, call: Callable[[ConsulRecord], T]) -> T:
        if self._is_gone():
            return self._ask_others(call)
        try:
            with self._own_api() as api:
                return call(ConsulRecord(api, self._cluster))
        except HostError, ClusterError:
            if not self._timeout:
                raise
        return self._ask_others(call)

    def _own_api(self) -> AbstractContextManager[ConsulApi]:
        return member_api(self._ctx, self._spec, self._spec.host, deadline=self._ctx.run.deadline(_OWN_SECONDS))

    def _is_gone(self) -> bool:
        """Return True if the host is lost or was fenced in this run."""
        facts = self._ctx.fleet.facts(self._spec.host)
        return bool(facts and facts.given_up) or self._ctx.fencing.known(self._spec.host) is not None

    def _ask_others[T](self, call: Callable[[ConsulRecord], T]) -> T:
        with leader_api(
            self._ctx,
            self._spec,
            without=self._spec.host,
            deadline=self._ctx.run.deadline(self._timeout or self._ctx.fleet.deadlines.evict),
            starts=True,
        ) as api:
            return call(ConsulRecord(api, self._cluster))
