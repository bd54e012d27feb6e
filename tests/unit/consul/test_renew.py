"""Renewal of expired certificates before an update needs Consul."""

from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass, replace
from types import SimpleNamespace

import pytest
from cryptography import x509

from metalswarm.consul import connect, renew
from metalswarm.consul.renew import renew_expired
from metalswarm.consul.spec import MemberSpec
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError, HostFault, PlanRefused
from metalswarm.pki.authority import Authority
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Pending
from tests.unit.pki.aged import BLUE, SEED, certificate
from tests.unit.small_fleet import document, small_fleet
from tests.waiting import hurried

VALID, EXPIRED = certificate(5), certificate(-5)
HOSTS = ["n1", "n2", "n3", "n4", "n5"]


@dataclass
class Agent:
    """A host as SSH shows it. Its agent reads the file at a reload."""

    access: SimpleNamespace
    stored: bytes = VALID
    served: bytes = VALID
    reachable: bool = True
    reads: int = 0
    reloads: int = 0

    def read(self, path: str) -> bytes:
        self.reads += 1
        if not self.reachable:
            raise HostError("no answer", fault=HostFault.UNREACHABLE)
        return self.stored

    def write(self, path: str, content: str, **_: object) -> None:
        self.stored = content.encode()

    def script(self, *_: str, check: bool) -> SimpleNamespace:
        return SimpleNamespace(stdout=self.served.decode())

    def run(self, command: list[str]) -> SimpleNamespace:
        if command[1] != "show":
            assert command[1] == "reload"
            self.served, self.reloads = self.stored, self.reloads + 1
        return SimpleNamespace(stdout="LoadState=loaded\nActiveState=inactive\n")


@pytest.fixture
def agents(monkeypatch) -> dict[str, Agent]:
    found = {name: Agent(SimpleNamespace(host=name)) for name in HOSTS}
    monkeypatch.setattr(Context, "ssh", SimpleNamespace(connect=lambda access, **_: found[access.host]))
    monkeypatch.setattr(renew, "open_api", lambda *_, **__: nullcontext(SimpleNamespace(leader=lambda: "n1")))
    return found


@pytest.fixture
def ctx(tmp_path, agents) -> Context:
    """Three servers, a client, and a client on hold. A rotation of the CA is wanted too."""
    wanted = document()
    wanted["clusters"]["blue"] |= {"managers": HOSTS[:3], "identity": {"ca": 2}}
    wanted["pools"] = {"core": {"cluster": "blue", "hosts": HOSTS}}
    credentials = Credentials.from_config({"metalswarm:seed": b64encode(SEED).decode()}, {})
    return Context.open(small_fleet(tmp_path, wanted, n5={"hold": "repair"}), credentials, hurried(20))


def expire(*agents: Agent) -> None:
    for agent in agents:
        agent.stored = agent.served = EXPIRED


def test_without_an_expired_certificate_only_the_servers_are_asked_once(ctx, agents) -> None:
    renew_expired(ctx, "blue")
    renew_expired(ctx, "blue")
    assert [(agent.reads, agent.reloads) for agent in agents.values()] == [(1, 0)] * 3 + [(0, 0)] * 2


def test_many_operations_renew_each_host_once_and_none_goes_on_before_that(ctx, agents) -> None:
    def operation(host: str) -> list[int]:
        renew_expired(ctx, "blue", host)
        return [agent.reloads for agent in agents.values()]

    expire(*agents.values())
    with ThreadPoolExecutor(5) as threads:
        assert list(threads.map(operation, HOSTS)) == [[1, 1, 1, 1, 0]] * 5
    old, new = map(x509.load_pem_x509_certificate, (EXPIRED, agents["n1"].served))
    assert (new.public_key(), [*new.extensions]) == (old.public_key(), [*old.extensions])
    assert BLUE.issued(new), "the rotation comes later"


def test_a_single_client_is_renewed_before_its_own_change(ctx, agents) -> None:
    expire(agents["n4"])
    renew_expired(ctx, "blue", "n4")
    assert agents["n4"].served != EXPIRED


def test_a_renewal_that_was_killed_before_the_reload_is_finished(ctx, agents) -> None:
    agents["n1"].served = EXPIRED
    renew_expired(ctx, "blue")
    assert agents["n1"].served == VALID


def test_a_stopped_agent_gets_only_the_file(ctx, agents) -> None:
    agents["n1"].stored, agents["n1"].served = EXPIRED, b""
    renew_expired(ctx, "blue")
    assert (agents["n1"].stored != EXPIRED, agents["n1"].reloads) == (True, 0)


def test_an_unreachable_server_stops_nothing_and_is_asked_again_later(ctx, agents) -> None:
    expire(*agents.values())
    agents["n1"].reachable = False
    renew_expired(ctx, "blue")
    assert [agent.reloads for agent in agents.values()] == [0, 1, 1, 1, 0]
    agents["n1"].reachable = True
    renew_expired(ctx.with_run(replace(ctx.run, clock=lambda: ctx.run.clock() + 61)), "blue")
    assert agents["n1"].reloads == 1


def test_a_certificate_of_another_seed_is_refused_for_every_caller(ctx, agents) -> None:
    agents["n1"].stored = foreign = certificate(-5, Authority.of(bytes(32), "blue"))
    for host in ("n2", "n3"):
        with pytest.raises(PlanRefused, match="no CA of blue has signed it"):
            renew_expired(ctx, "blue", host)
    assert agents["n1"].stored == foreign


@pytest.mark.parametrize("updates", [True, False])
def test_only_an_update_renews_while_it_waits_for_a_leader(ctx, agents, monkeypatch, updates) -> None:
    expire(agents["n1"])
    monkeypatch.setattr(connect, "find_leader", lambda *_, **__: Pending("verify failed: certificate has expired"))
    spec = MemberSpec.asking(ctx.fleet, "blue")
    with pytest.raises(ClusterError), connect.leader_api(ctx, spec, deadline=ctx.run.deadline(0), starts=updates):
        pass
    assert (agents["n1"].served != EXPIRED) is updates
