"""A user who sets nothing: PostgreSQL and Redis keep their data through every fault, and strangers stay out.

n1 is the manager, n2 and n3 are workers, and n4 is a stranger's server.
"""

import json
import re
from contextlib import contextmanager
from itertools import pairwise
from types import SimpleNamespace

import pytest
import yaml

from lab.bmc.client import PowerAct
from tests.lab.backups import says
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.postgres import PORT, query
from tests.lab.replicated.writers import writing
from tests.lab.stack import LabStack, fleet_document
from tests.lab.stand_ins import offer_images
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/compose", "metalswarm/features", "metalswarm/settings", "metalswarm/volumes")

MEMBERS, STRANGER = ["n1", "n2", "n3"], "n4"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
# As on the images' pages. The port's mode and `dnsrr` are for a kernel without IPVS.
COMPOSE = f"""
services:
  db:
    image: postgres:17
    restart: always
    environment: {{POSTGRES_PASSWORD: example, VERSION: "1"}}
    volumes: [data:/var/lib/postgresql/data]
    ports: [{{target: {PORT}, published: {PORT}, mode: host}}]
    deploy: {{endpoint_mode: dnsrr}}
  queue:
    image: redis:8
    environment: {{VERSION: "1"}}
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.role == worker]}}}}
volumes:
  data:
"""
PROGRAM = """
import metalswarm

hosts = [metalswarm.DockerHost(name, generation=1, **entry) for name, entry in {hosts}.items()]
consul = metalswarm.ConsulCluster("blue", servers=hosts[:1], clients=hosts[1:])
keys = dict(address_pool="172.30.0.0/16", stacks={{"shop": "shop.yml"}})
swarm = metalswarm.SwarmCluster("blue", consul=consul, managers=hosts[:1], workers=hosts[1:], **keys)
metalswarm.StackEngine("blue", swarm=swarm, managers=hosts[:1])
"""


class Shop:
    """The cluster of a stack file. Of its keys, `consul`, `docker` and the address pool are for the lab."""

    def __init__(self, lab, pulumi):
        self.lab, self.stack = lab, LabStack(lab.spec.directory / "stack", pulumi, lab)
        self.file = self.stack.project.folder / "shop.yml"
        self.file.write_text(COMPOSE)
        del self.stack.inventory["hosts"][STRANGER]
        self.stack.fleet = {
            "inventory": ["inventory.yaml"],
            "consul": self.stack.fleet["consul"],
            "docker": {"daemon": {"registry-mirrors": [lab.spec.mirror_url]}},
            "clusters": {
                "blue": {"managers": ["n1"], "swarm": {"address_pool": "172.30.0.0/16"}, "stacks": {"shop": "shop.yml"}}
            },
            "pools": {"all": {"cluster": "blue", "hosts": MEMBERS, "generation": 1}},
        }

    def create(self):
        self.stack.up().expect()
        self.fill()

    def fill(self):
        self.await_services()
        self.sql("CREATE TABLE notes (note text)")
        self.redis("RPUSH jobs one two")

    def heal(self, host):
        says(self.stack, f"heal {host}")
        written = yaml.safe_load((self.stack.project.folder / "Pulumi.dev.yaml").read_text())
        self.stack.fleet = written["config"]["metalswarm:fleet"]

    def hosts_of(self, service):
        filters = json.dumps({"service": [f"shop_{service}"], "desired-state": ["running"]})
        tasks = self.stack.docker("/tasks", params={"filters": filters})
        nodes = {task["NodeID"] for task in tasks if task["Status"]["State"] == "running"}
        return [name for name, node in self.stack.swarm_nodes().items() if node["id"] in nodes]

    def await_services(self):
        def answers():
            has_database = any(not self.insert(host, "").error for host in self.hosts_of("db"))
            return has_database and self.redis("PING", check=False) == "PONG"

        wait_for("both services run", answers, seconds=180, interval=1)

    def sql(self, command):
        return query(self.stack.address(*self.hosts_of("db")), command, "example")

    def insert(self, host, note):
        try:
            query(self.stack.address(host), f"INSERT INTO notes VALUES ('{note}')" if note else "SELECT", "example")
        except OSError as error:
            return SimpleNamespace(error=repr(error))
        return SimpleNamespace(error="")

    def redis(self, command, *, check=True):
        inside = f"docker exec $(docker ps --quiet --filter name=shop_queue) redis-cli {command}"
        return "".join(self.stack.ssh(host, inside, check=check) for host in self.hosts_of("queue"))

    @contextmanager
    def keeping_data(self):
        """Write during the block, and look for each acknowledged row and for the queue afterwards."""
        with writing(self.insert, self.hosts_of("db")) as writes:
            writes.await_more()
            yield
            self.await_services()
            writes.await_more()
        assert writes.acknowledged.keys() - {*self.sql("SELECT note FROM notes")} == set()
        assert self.redis("LRANGE jobs 0 -1").split() == ["one", "two"]


class ShopOfComponents(Shop):
    def __init__(self, lab, pulumi):
        super().__init__(lab, pulumi)
        self.stack.fleet = {key: self.stack.fleet[key] for key in ("consul", "docker")}
        manager = fleet_document(lab)["clusters"]["blue"]["manager"]
        binary = {key: manager[key] for key in ("version", "url", "sha256_url")}
        self.stack.fleet["clusters"] = {"blue": {"manager": binary}}
        bmc, hosts = self.stack.inventory["defaults"]["bmc"], self.stack.inventory["hosts"]
        self.hosts = {
            name: {**one, "blank": True, "bmc": {**bmc, "address": one["bmc"]}} for name, one in hosts.items()
        }
        self.stack.project.write(PROGRAM.format(hosts=self.hosts))

    def heal(self, host):
        """Make the edits that the command prints."""
        edits = self.stack.metalswarm("heal", host, "--stack", "dev", timeout=400).stdout
        for name, key, value in re.findall(r"DockerHost (\w+): set `(\w+)=(.+)`", edits):
            self.hosts[name][key] = yaml.safe_load(value)
        for key, value in re.findall(r"stack file: set `limits\.(\w+): ([^`]+)`", edits):
            self.stack.fleet.setdefault("limits", {})[key] = json.loads(value)
        self.stack.project.write(PROGRAM.format(hosts=self.hosts))


class UpgradedShop(Shop):
    def create(self):
        use_commit(self.stack, "2b0453d0", self.lab.spec.directory / "release")
        self.stack.compares = False
        super().create()
        use_checkout(self.stack)
        self.stack.compares = True
        with self.keeping_data():
            self.stack.up(timeout=900).expect()


def reboot(stack, host):
    boot = stack.ssh(host, f"{BOOT_ID}; systemctl --no-block reboot", check=False)
    wait_for("it has booted", lambda: stack.ssh(host, BOOT_ID, check=False) not in ("", boot), seconds=180, interval=1)


def overlaps(shop, host):
    """Return the containers of the database that have started before their predecessor had ended."""
    template = "{{.State.StartedAt}} {{.State.FinishedAt}} {{.Name}}"
    listed = shop.stack.ssh(host, f"docker inspect --format '{template}' $(docker ps -aq --filter name=shop_db)")
    runs = sorted(line.split() for line in listed.splitlines() if not line.startswith("0001"))
    assert len(runs) > 1
    return [later for earlier, later in pairwise(runs) if later[0] < earlier[1]]


def reached_by_the_stranger(shop, host):
    """Return the TCP ports on which a host listens, and to which the stranger can connect."""
    listening = shop.stack.ssh(host, "ss -Hltn | awk '{print $4}' | sed 's/.*://' | sort -u").split()
    probe = f"timeout 3 bash -c '</dev/tcp/{shop.stack.address(host)}/'$port 2>/dev/null && echo $port"
    return {*map(int, shop.stack.ssh(STRANGER, f"for port in {' '.join(listening)}; do {probe} & done; wait").split())}


@pytest.mark.parametrize(
    "kind",
    [
        pytest.param(Shop, marks=pytest.mark.job("stack file")),
        pytest.param(ShopOfComponents, marks=pytest.mark.job("components")),
        pytest.param(UpgradedShop, marks=[pytest.mark.job("upgrade"), pytest.mark.story]),
    ],
)
def test_data_is_kept_and_ports_are_closed_without_any_setting(kind, pulumi_bin, compose_bin):
    with small_lab(hosts=4) as lab:
        offer_images(lab.spec, "postgres", "redis")
        shop = kind(lab, pulumi_bin)
        stack = shop.stack
        lab.host(STRANGER).set_boot("pxe")
        lab.host(STRANGER).power(PowerAct.ON)
        shop.create()
        says(stack, "status")
        (home,) = shop.hosts_of("db")

        for host in MEMBERS:
            assert reached_by_the_stranger(shop, host) == {22, *[PORT] * (host == home)}
        lab.host(STRANGER).kill()

        with shop.keeping_data():
            lab.host(home).unplug_network()
            wait_for("Swarm gives up the database", lambda: not shop.hosts_of("db"), seconds=120, interval=1)
            lab.host(home).plug_network()
        assert overlaps(shop, home) == []

        with shop.keeping_data():
            reboot(stack, home)

        with shop.keeping_data():
            shop.file.write_text(COMPOSE.replace('VERSION: "1"', 'VERSION: "2"'))
            stack.up().expect()
        assert overlaps(shop, home) == []

        notes = shop.sql("SELECT note FROM notes")
        assert "metalswarm-backup.timer" in stack.ssh(home, "systemctl list-timers")
        says(stack, "volume backup")  # instead of an hour's wait
        lab.host(home).unplug_network()
        shop.heal(home)
        stack.up(timeout=900).expect()
        shop.await_services()
        assert home not in shop.hosts_of("db")
        assert shop.sql("SELECT note FROM notes") == notes
        assert shop.redis("LRANGE jobs 0 -1").split() == ["one", "two"]
