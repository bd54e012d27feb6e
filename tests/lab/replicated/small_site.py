"""The smallest application on `examples/postgres`: a gateway on each host, which takes SQL over HTTP."""

import json
import shutil
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from tests.acme import Page, Pebble
from tests.lab.applications.sites import Sites
from tests.lab.replicated.site import HOSTS, ReplicatedDatabase
from tests.lab.replicated.writers import Writes, writing
from tests.lab.snapshot import Shape
from tests.lab.stack import LabStack
from tests.lab.stand_ins import offer_images
from tests.waiting import wait_for

_HTTP = httpx.Client(trust_env=False, verify=False, limits=httpx.Limits(max_connections=None))


@dataclass
class SmallSite(ReplicatedDatabase):
    """The Docker stack `shop`, without HTTPS. Its workstation has no buildx."""

    pebble: Pebble | None = None
    docker_stack = "shop"

    def describe(self) -> None:
        """Write the files and the settings, without an update."""
        Sites.prepare(self)
        del self.stack.project.environment["DOCKER_CONFIG"]
        offer_images(self.stack.lab.spec)
        shutil.copytree(Path(__file__).with_name("shop"), self.stack.project.folder / "shop", dirs_exist_ok=True)
        settings = {"files": "shop/compose.yaml", "build": True, "secrets": {}, "environment": {"DB_NAME": "shop"}}
        self.stacks["shop"] = settings
        self.add_example()

    def send(self, host: str, sql: str, *, idle: float = 0, timeout: float = 10) -> Page:
        """Run SQL as the application on a host does.

        :param idle: seconds between the statement and its commit.
        """
        try:
            url = f"http://{self.stack.address(host)}:8080"
            answer = _HTTP.post(url, json={"sql": sql, "idle": idle}, timeout=timeout)
        except httpx.HTTPError as error:
            return Page(error=repr(error))
        return Page(answer.text) if answer.is_success else Page(error=answer.text)

    def query(self, sql: str, host: str = "n1", *, timeout: float = 60) -> list[list[Any]]:
        page = self.send(host, sql, timeout=timeout)
        assert not page.error, page.error
        return json.loads(page.text)

    def written_to(self) -> AbstractContextManager[Writes]:
        table = "CREATE TABLE IF NOT EXISTS notes (text text); TRUNCATE notes"
        wait_for("the site has its table", lambda: not self.send("n1", table).error, seconds=300, interval=1)
        return writing(lambda host, text: self.send(host, f"INSERT INTO notes VALUES ('{text}')"), HOSTS)

    def notes(self) -> set[str]:
        return {*self.database("psql -Atc 'SELECT text FROM notes'").split()}


def _describe(stack: LabStack) -> None:
    SmallSite(stack).describe()


SMALL_SITE = Shape("postgres", len(HOSTS), _describe, folders=("examples/postgres", "tests/lab/replicated"))
