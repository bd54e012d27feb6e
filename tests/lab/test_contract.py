"""The contract of the simulator, on real engines."""

import json
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from metalswarm.context import Context
from metalswarm.host.connection import connect_quietly
from metalswarm.settings.load import load_fleet
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.wait import Run
from tests.lab.database import database_stack

pytest.register_assert_rewrite("tests.simulator.contract")
from tests.simulator.contract import CHECKS, Cluster  # noqa: E402

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("tests/simulator", "metalswarm/volumes/stock/copies.py", "metalswarm/volumes/stock/transfer.py")


class LabCluster(Cluster):
    """A row is a file."""

    def stack_deploy(self, document: dict[str, Any]) -> None:
        command = ["docker", "stack", "deploy", "--resolve-image", "never", "--compose-file", "-", self.name]
        connect_quietly(self.ctx, "n1").run(command, stdin=json.dumps(document))

    def write(self, host: str, directory: str = "_data") -> None:
        connect_quietly(self.ctx, host).script('head -c 64K /dev/urandom >"$(mktemp -p "$1")"', self._path(directory))

    def rows(self, host: str, directory: str = "_data") -> set[Any]:
        script = 'cd "$1"; find . -type f -exec cksum {} +'
        return {*connect_quietly(self.ctx, host).script(script, self._path(directory)).stdout.splitlines()}

    @contextmanager
    def stopped_engine(self, host: str) -> Iterator[None]:
        ssh, units = connect_quietly(self.ctx, host), ("docker.socket", "docker.service")
        ssh.run(["systemctl", "stop", *units], timeout=120)
        try:
            yield
        finally:
            ssh.run(["systemctl", "start", *units], timeout=120)

    def _path(self, directory: str) -> str:
        return f"/var/lib/docker/volumes/{self.volume}/{directory}"


@pytest.fixture(scope="module")
def ctx() -> Iterator[Context]:
    with database_stack() as db:
        stack = db.stack
        folder = stack.project.folder
        fleet = load_fleet(stack.fleet, root=folder, owner="metalswarm/dev")
        with Context.open(fleet, Credentials.from_config({}, stack.project.environment), Run(), folder=folder) as ctx:
            yield ctx


@pytest.mark.parametrize("check", CHECKS)
def test_contract(ctx: Context, check) -> None:
    with LabCluster(ctx, f"check{secrets.token_hex(3)}").cleaned_up() as cluster:
        check(cluster)
