"""Wagtail on the database of `examples/postgres`, on three managers."""

import json
import shutil
from contextlib import AbstractContextManager
from pathlib import Path

from metalswarm.wait import Pending, Run, wait_until
from tests.acme import visit
from tests.engine.project import CHECKOUT
from tests.lab.applications.sites import Sites
from tests.lab.labs import host_identity
from tests.lab.replicated.image import offer_postgres
from tests.lab.replicated.writers import Writes, writing
from tests.waiting import wait_for

HOSTS = ("n1", "n2", "n3")
_TIMEOUTS = '"OPTIONS": {"tcp_user_timeout": 5000, "keepalives_idle": 2, "keepalives_interval": 1},'


def others(host: str) -> list[str]:
    return [other for other in HOSTS if other != host]


def container_of(service: str) -> str:
    """Return a word for a host's shell, which names the service's container."""
    return f"$(docker ps -qf label=com.docker.swarm.service.name={service})"


class ReplicatedDatabase(Sites):
    """Three managers, and a Docker stack that includes the example."""

    docker_stack = "cms"

    def add_example(self) -> None:
        self.stack.fleet["clusters"]["blue"]["managers"] = [*HOSTS]
        offer_postgres(self.stack.lab.spec)
        shutil.copytree(CHECKOUT / "examples/postgres", self.stack.project.folder / "postgres", dirs_exist_ok=True)
        settings = self.stacks[self.docker_stack]
        settings["consul"] = ["postgres"]
        settings["secrets"] = settings["secrets"] | {"DB_PASSWORD": "admin", "DB_APP_PASSWORD": "db"}
        self.stack.project.environment["METALSWARM_SECRET_ADMIN"] = "tests-only-admin-password"

    @property
    def container(self) -> str:
        return container_of(f"{self.docker_stack}_postgres")

    def identities(self, kind: str) -> set[str]:
        return {host_identity(self.stack.lab, host)[kind] for host in HOSTS}

    def database(self, command: str, host: str = "n1", *, check: bool = True) -> str:
        """Run the example's command `database` in the replica on a host."""
        return self.stack.ssh(host, f"docker exec {self.container} database {command}", check=check)

    def members(self, host: str = "n1") -> dict[str, dict]:
        """Return Patroni's members by host; none while the replica on this host does not run."""
        answer = self.stack.ssh(host, f"docker exec {self.container} curl -s 127.0.0.1:8008/cluster", check=False)
        cluster = json.loads(answer) if answer.startswith("{") else {}  # `docker exec` may print an error instead
        return {member["name"]: member for member in cluster.get("members", ())}

    def primary(self) -> str:
        (host,) = (name for name, member in self.members().items() if member["role"] == "leader")
        return host

    def await_other_primary(self, old: str) -> None:
        def has_changed() -> bool:
            members = self.members(others(old)[0])
            return any(member["role"] == "leader" and host != old for host, member in members.items())

        wait_for("another replica is the primary", has_changed, seconds=300, interval=2)

    def await_copies(self) -> None:
        def streaming() -> bool:
            return sorted(member["state"] for member in self.members().values()) == ["running", *["streaming"] * 2]

        wait_for("two replicas stream", streaming, seconds=600, interval=3)

    def await_whole(self) -> None:
        """Wait until there are three copies again, and all services work."""

        def is_good() -> bool | Pending:
            status = self.status()
            return not status.returncode or Pending(status.stdout)

        self.await_copies()
        wait_until("status is good", is_good, deadline=Run().deadline(300), interval=5)


class ReplicatedSite(ReplicatedDatabase):
    """The Docker stack `cms`, with the settings of docs/data/postgres.md."""

    def describe(self) -> None:
        """Write the files and the settings, without an update."""
        project = self.stack.project.folder
        self.prepare()
        self.add("cms", ipvs=True)  # the example needs no virtual address
        self.add_example()
        self.add_https()
        shutil.copy(Path(__file__).with_name("compose.yaml"), project / "cms")
        self.edit("cms/mysite/settings/local.py", '"HOST": "db",', f'"HOST": "db", {_TIMEOUTS}')
        self.edit("cms/mysite/settings/local.py", '"NAME": "postgres"', '"NAME": "wagtail"')
        self.edit("cms/mysite/settings/local.py", '"USER": "postgres"', '"USER": "app"')
        self.stacks["cms"]["environment"] = {"DB_NAME": "wagtail"}

    def written_to(self) -> AbstractContextManager[Writes]:
        def send(host: str, text: str):
            return visit(self.stack.address(host), "cms.test", self.pebble.root, f"/note?text={text}", timeout=10)

        return writing(send, HOSTS)

    def notes(self) -> set[str]:
        return {*self.database("psql -Atc 'SELECT name FROM auth_group'").split()}
