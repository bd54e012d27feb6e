"""Two copies of Miniflux on three managers: one with a bound database, and one with `examples/postgres`."""

import re
import shlex
import shutil
import ssl
from functools import cached_property, partial
from typing import Any

import httpx
import yaml

from lab.process import put_link
from tests.acme import Page, trusting
from tests.engine.project import Outcome
from tests.lab.backups import sftp_server
from tests.lab.fleets import reinstall, together
from tests.lab.floating import add_floating
from tests.lab.labs import ssh
from tests.lab.replicated.site import HOSTS, ReplicatedDatabase, container_of
from tests.lab.stand_ins import ensure_stand_in
from tests.waiting import wait_for

BOUND, REPLICATED = DATABASES = ("bound", "replicated")
"""The names of the Docker stacks."""
_BACKUP_HOST = "n4"
_TOKEN = "tests-only-token"  # noqa: S105
_ACCOUNT = (
    "INSERT INTO users (username) VALUES ('writer');"
    f"INSERT INTO api_keys (user_id, token, description) SELECT id, '{_TOKEN}', 'writer' FROM users"
)
_BOUND_DATABASE = {"image": "plain-postgres:17", "deploy": {"endpoint_mode": "dnsrr"}}
_STATIC_PAGE = "/robots.txt"
_TIMEOUT_SECONDS, _INSTALL_SECONDS = 10, 3600


class TwoSites(ReplicatedDatabase):
    """Both sites meet each failure together, so that their figures come from the same moment."""

    docker_stack = REPLICATED

    def describe(self) -> None:
        """Write the files and the settings, without an update."""
        stack = self.stack
        self.prepare()
        stack.fleet["pools"]["core"]["hosts"] = [*HOSTS]
        self.add("news", ipvs=True)
        template = self.stacks.pop("news")
        for name in DATABASES:
            shutil.copytree(stack.project.folder / "news", stack.project.folder / name)
            self.stacks[name] = template | {"files": f"{name}/compose.yaml", "secrets": {"DB_PASSWORD": "db"}}
            self.write_compose(name)
        self.add_example()
        self.add_https()
        # The example's base image has taken the name `postgres` in the lab's mirror.
        spec = stack.lab.spec
        put_link(spec.directory / "mirror/images/library/plain-postgres", ensure_stand_in(spec, "postgres"))
        if spec.own_kernel:  # dpkg is too slow there for the packages of the other features
            self._allow_for_slow_hosts()
        else:
            add_floating(stack)
            self._add_backups()
        for name in DATABASES:
            self.pebble.point(f"{name}.test", self.addresses[0])

    def _allow_for_slow_hosts(self) -> None:
        """On a host with its own kernel, each health check takes seconds. The database's own settings stay."""
        self.stack.fleet["deadlines"] = dict.fromkeys(("ready", "engine", "consul", "swarm", "packages"), "30m")
        slow = {"interval": "2m", "start_interval": "20s", "timeout": "2m", "start_period": "1h"}
        for name, services in ((BOUND, ("web", "db")), (REPLICATED, ("web",)), ("postgres", ("postgres", "db"))):
            file = self.stack.project.folder / name / "compose.yaml"
            document = yaml.safe_load(file.read_text())
            for service in services:
                document["services"][service]["healthcheck"] |= slow
            file.write_text(yaml.safe_dump(document))

    def _add_backups(self) -> None:
        """Back up to a server that is not in the inventory. The schedule is slow, so that no pause is measured."""
        stack = self.stack
        del stack.inventory["hosts"][_BACKUP_HOST]
        reinstall(stack.lab, _BACKUP_HOST)
        keys, stack.project.environment["METALSWARM_SECRET_BACKUP"], _ = sftp_server(stack, _BACKUP_HOST)
        stack.fleet["clusters"]["blue"]["backup"] = {"volumes": keys | {"credentials": "backup", "schedule": "weekly"}}

    def write_compose(self, name: str, *, stopped: bool = False) -> None:
        """Write a site's Compose file.

        :param stopped: with no replicas of the application, so that it accepts no writes.
        """
        project = self.stack.project.folder
        document = yaml.safe_load((project / "news/compose.yaml").read_text())
        web = document["services"]["web"]
        web["environment"]["DATABASE_URL"] += "&connect_timeout=2"
        # With Miniflux's own check, Swarm would stop the application while its database is down.
        check = f"wget -qO- 127.0.0.1:8080{_STATIC_PAGE}"
        web["healthcheck"] = {"test": check, "interval": "30s", "start_period": "2m"}
        web["deploy"] = {"replicas": 0 if stopped else 3, "labels": {"metalswarm.domain": f"{name}.test:8080"}}
        if name == REPLICATED:
            del document["services"]["db"], document["volumes"]
            login = web["environment"]["DATABASE_URL"].replace("postgres:${DB_PASSWORD}", "app:${DB_APP_PASSWORD}")
            web["environment"]["DATABASE_URL"] = login
            document["include"] = ["../postgres/compose.yaml"]
        else:
            document["services"]["db"] |= _BOUND_DATABASE
        (project / name / "compose.yaml").write_text(yaml.safe_dump(document))

    def install_cluster(self) -> None:
        """Create the cluster without the sites. Each host then pulls the database's large base image.

        Its copy over SSH would take very long between hosts with their own kernel.
        """
        stack, cluster = self.stack, self.stack.fleet["clusters"]["blue"]
        sites = cluster.pop("stacks")
        stack.up(timeout=_INSTALL_SECONDS).expect()
        pull = "docker pull postgres:17-trixie"
        together(*(partial(ssh, stack.lab, host, pull, seconds=_INSTALL_SECONDS) for host in HOSTS))
        cluster["stacks"] = sites

    def deploy(self) -> Outcome:
        return self.stack.up(timeout=_INSTALL_SECONDS)

    def add_accounts(self) -> None:
        """Give each site a user with an API key. A password would cost each write a bcrypt hash."""
        image = f"$(docker inspect --format '{{{{.Image}}}}' {self.container})"
        password = self.stack.project.environment["METALSWARM_SECRET_DB"]
        client = f"docker run --rm --network container:{container_of(f'{BOUND}_db')} -e PGPASSWORD={password}"
        self.stack.ssh(self.home(), f"{client} {image} psql -h 127.0.0.1 -c {shlex.quote(_ACCOUNT)}")
        self.database(f"psql -c {shlex.quote(_ACCOUNT)}")

    def await_tasks(self) -> None:
        """Wait until the database has three copies, and each service has all its tasks."""

        def are_running() -> bool:
            counts = self.stack.ssh("n1", "docker service ls --format '{{.Replicas}}'", check=False)
            pairs = re.findall(r"^(\d+)/(\d+)$", counts, re.MULTILINE)  # jobs have more words
            return bool(pairs) and all(running == wanted for running, wanted in pairs)

        self.await_copies()
        wait_for("all tasks run", are_running, seconds=600, interval=3)

    def home(self) -> str:
        """Return the host of the bound database."""
        (task,) = self.tasks(f"{BOUND}_db").values()
        return self.host_of(task)

    @property
    def addresses(self) -> list[str]:
        """Where visitors arrive."""
        floating = self.stack.fleet["clusters"]["blue"].get("floating")
        return [floating["address"]] if floating else [*map(self.stack.address, HOSTS)]

    def write(self, name: str, address: str, text: str) -> Page:
        return self._send(name, address, "POST", "/v1/categories", json={"title": text})

    def read_static_page(self, address: str, text: str) -> Page:
        return self._send(REPLICATED, address, "GET", f"{_STATIC_PAGE}?{text}")

    def stored(self, name: str) -> set[str]:
        """Return the texts that a site has."""
        answer = self.request(name, "GET", "/v1/categories", headers={"X-Auth-Token": _TOKEN})
        return {category["title"] for category in answer.json()}

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return trusting(self.pebble.root)

    def _send(self, name: str, address: str, method: str, path: str, **body: Any) -> Page:
        """Send one request on a new connection."""
        domain = f"{name}.test"
        headers = {"Host": domain, "X-Auth-Token": _TOKEN}
        try:
            with httpx.Client(verify=self._tls, headers=headers, timeout=_TIMEOUT_SECONDS, trust_env=False) as client:
                answer = client.request(method, f"https://{address}{path}", extensions={"sni_hostname": domain}, **body)
            return Page(answer.raise_for_status().text)
        except httpx.HTTPError as error:
            return Page(error=repr(error))
