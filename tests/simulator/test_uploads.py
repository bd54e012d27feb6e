"""An application with uploads beside its database."""

from typing import Any

import pytest

from tests.simulator import test_guards
from tests.simulator.site import WEB, image_in
from tests.simulator.test_guards import Start, User

start = test_guards.start


def service(image: str, volume: str) -> dict[str, Any]:
    mount = {"type": "volume", "source": volume, "target": "/data"}
    return {"image": image, "volumes": [mount], "deploy": {"replicas": 1}}


def write_site(user: User, image: str, *, database_on: str = "") -> None:
    """Uploads get their host before the database if both can go anywhere, because their name comes first."""
    database, web = service("db:1", "rows"), service(image, "media")
    if database_on:
        database["deploy"]["placement"] = {"constraints": [f"node.hostname == {database_on}"]}
    user.simulation.stacks["site"] = {
        "services": {"web": web, "db": database},
        "volumes": {"media": {"labels": {"metalswarm.shared": "true"}}, "rows": {}},
    }
    user.world.swarm.migrated.add(image)


@pytest.mark.parametrize("database_on", ["", "n1"])
def test_the_new_volumes_of_a_stack_get_one_host(start: Start, database_on: str) -> None:
    user = start("large")
    write_site(user, "app:1", database_on=database_on)
    user.succeeds("up")
    assert user.db(WEB)[0].name == user.db("site_db")[0].name


def test_a_crashing_version_with_a_shared_volume_leaves_the_old_task_running(start: Start) -> None:
    user = start("small")
    write_site(user, "app:1")
    user.succeeds("up")
    _, container = user.db(WEB)
    write_site(user, "app:2-crashing")
    assert "rolled back" in user.fails("up")
    assert user.db(WEB)[1] is container
    write_site(user, "app:3")
    user.succeeds("up")
    assert image_in(user.db(WEB)[1].template) == "app:3"


def test_a_shared_volume_stays_start_first_when_it_moves_and_when_another_stack_is_released(start: Start) -> None:
    user = start("large")
    write_site(user, "app:1")
    user.succeeds("up")
    home = user.db(WEB)[0].name
    user.succeeds(f"image a; up; availability {home} drain; up")
    assert user.db(WEB)[0].name != home
    assert user.world.swarm.service(WEB)["Spec"]["UpdateConfig"]["Order"] == "start-first"
