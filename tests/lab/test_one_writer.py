"""A host returns from a network outage, and Swarm starts new tasks beside the old ones."""

from itertools import groupby

import pytest

from metalswarm.features.one_writer.plan import PATH
from tests.lab.backups import says
from tests.lab.database import DB, database_stack
from tests.lab.labs import small_lab
from tests.lab.two_pools import two_pools
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/features/one_writer", "metalswarm/docker/runtime.py")

SHARED = {"labels": {"metalswarm.shared": "true"}}
FILES = {
    "db": "/var/lib/docker/volumes/shop_data/_data/rows",
    "wiki": "/srv/wiki/rows",
    "uploads": "/var/lib/docker/volumes/shop_media/_data/rows",
}


def writer(mount, **deploy):
    """Return a service on n2 that goes on writing for 15 s after its signal, like a database at its checkpoint."""
    slow = DB["command"][-1].replace("busybox sleep 1;", "busybox sleep 15;")
    placement = {"constraints": ["node.hostname == n2"]}
    command = [*DB["command"][:-1], slow]
    keys = {"command": command, "stop_grace_period": "30s", "volumes": [f"{mount}:/data"]}
    return {**DB, **keys, "deploy": {"placement": placement, **deploy}}


def turns(db, service):
    """List the containers in the order of their rows. One that overlaps with the next appears again."""
    rows = db.stack.ssh("n2", f"cat {FILES[service]}").splitlines()
    return [container for container, _ in groupby(row.split()[0] for row in rows)]


def await_containers(db, count, *services):
    """Wait until each service has had that many containers, of which only the last one is left."""

    def is_done(service):
        running = db.stack.ssh("n2", f"docker ps --quiet --filter name=shop_{service}").split()
        return len({*turns(db, service)}) == count and len(running) == 1 and bool(db.running(f"shop_{service}"))

    wait_for("the new containers write", lambda: all(map(is_done, services)), seconds=120, interval=0.5)


def interrupt_network(db):
    host = db.stack.lab.host("n2")
    host.unplug_network()
    wait_for("Swarm gives up the tasks of n2", lambda: not db.running(), seconds=120, interval=0.5)
    host.plug_network()


def test_a_new_container_starts_only_after_the_old_one_has_ended():
    with database_stack() as db:
        stack = db.stack
        stack.ssh("n2", "mkdir /srv/wiki")
        services = {
            "db": writer("data"),
            "wiki": writer("/srv/wiki", labels={"metalswarm.pinned": "true"}),
            "uploads": writer("media", update_config={"order": "start-first"}),
        }
        db.write(services, {"data": {}, "media": {}})
        stack.up().expect()

        # The old container lacks the label, and waits for the new one.
        db.write(services, {"data": {}, "media": SHARED})
        stack.up().expect()
        await_containers(db, 2, "uploads")
        assert len(turns(db, "uploads")) > 2, "a shared volume has both versions at once"

        interrupt_network(db)
        await_containers(db, 2, "db", "wiki")
        assert [len(turns(db, service)) for service in ("db", "wiki")] == [2, 2]
        assert "has ended, which writes the volume shop_data" in stack.ssh("n2", "journalctl --identifier metalswarm")

        # Docker Engine starts this container before it answers requests.
        mount = f"--volume shop_data:/data {DB['image']} /bin/busybox sleep 1d"
        stack.ssh("n2", f"docker run --detach --name own --restart always --stop-timeout 0 {mount}")
        stack.ssh("n2", "systemctl restart docker")
        await_containers(db, 3, "db", "wiki")
        assert len(turns(db, "db")) == 3
        assert (
            stack.ssh("n2", "docker inspect --format {{.State.Status}} own && docker rm --force own") == "running\nown"
        )

        stack.ssh("n2", f"rm {PATH}")
        said = " ".join(stack.metalswarm("status", "--stack", "dev").stdout.split())
        assert "guard of bound volumes: none; wanted: installed" in said
        interrupt_network(db)
        await_containers(db, 4, "db")
        assert len(turns(db, "db")) > 4, "without the wrapper, this outage gives two writers"


@pytest.mark.job("runtime")
def test_a_default_runtime_must_call_the_wrapper(pulumi_bin):
    """`direct` is runc by its own path, and so stands for crun. `passing` looks for runc, as NVIDIA's runtime does."""
    with small_lab(hosts=1) as lab:
        stack = two_pools(lab, pulumi_bin)
        stack.fleet["pools"] = {"n1": stack.fleet["pools"]["n1"]}
        daemon, program = stack.fleet["docker"]["daemon"], "/usr/local/bin/passing"
        daemon["runtimes"] = {"direct": {"path": "/usr/sbin/runc"}, "passing": {"path": program}}
        daemon["default-runtime"] = "direct"
        assert "default runtime direct does not call runc" in stack.up().expect(ok=False).output

        stack.ssh("n1", f"""printf '#!/bin/sh\\nexec runc "$@"\\n' >{program}; chmod +x {program}""")
        daemon["default-runtime"] = "passing"
        stack.up().expect()
        says(stack, "status")
        assert stack.ssh("n1", "docker ps --all --quiet; docker images --all --quiet") == ""

        stack.ssh("n1", f"sed -i 's,exec runc,exec /usr/sbin/runc,' {program}")
        status = stack.metalswarm("status", "--stack", "dev")
        assert (status.returncode, "is not called by Docker's default runtime" in status.stdout) == (1, True)
        refused = stack.up("--refresh")
        assert (refused.ok, "remove `docker.daemon.default-runtime`" in refused.output) == (False, True)
        del daemon["default-runtime"]
        stack.up().expect()
        says(stack, "status")
