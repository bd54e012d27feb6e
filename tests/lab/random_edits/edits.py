"""A shop on five hosts, and a seeded sequence of edits of its configuration."""

from __future__ import annotations

import copy
import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

HOSTS = ("n1", "n2", "n3", "n4", "n5")
PORTS = {"shop_db": 6379, "shop_web": 8081, "shop_agent": 8082}
REPLICAS = 2
IMAGE = "metalswarm/redis:1"

EDITS = ("scale", "move data", "move host", "reboot", "reinstall", "engine setting", "manager swap", "CA rotation")
KINDS = (*EDITS, "broken engine setting", "revert", "kill -9")


@dataclass
class Shop:
    """The configuration. A revert keeps `generations` and `ca`, which can only increase."""

    pools: dict[str, list[str]] = field(default_factory=lambda: {"a": ["n1", "n4"], "b": ["n2", "n3"], "spare": ["n5"]})
    managers: list[str] = field(default_factory=lambda: ["n1", "n2", "n3"])
    reboots: dict[str, str] = field(default_factory=dict)
    daemon: dict[str, Any] = field(default_factory=dict)
    avoided: str = "none"
    generations: dict[str, int] = field(default_factory=dict)
    ca: int = 1

    @property
    def members(self) -> list[str]:
        return sorted([*self.pools["a"], *self.pools["b"]])

    def fleet(self, base: dict[str, Any]) -> dict[str, Any]:
        fleet = copy.deepcopy(base)
        fleet["docker"]["daemon"] |= self.daemon
        cluster = {"managers": self.managers, "manager": {"driver": "none"}, "stacks": {"shop": "shop.yml"}}
        fleet["clusters"]["blue"] |= {**cluster, "identity": {"ca": self.ca}}
        fleet["hosts"] = {host: {"generation": generation} for host, generation in self.generations.items()}
        fleet["pools"] = {
            name: {"hosts": hosts, "generation": 1, "on_destroy": "off"}
            | ({"purpose": "free", "power": "off"} if name == "spare" else {"cluster": "blue"})
            | ({"reboot": self.reboots[name]} if name in self.reboots else {})
            for name, hosts in self.pools.items()
        }
        return fleet

    def compose(self) -> dict[str, Any]:
        def service(name: str, image: str, command: list[str], **deploy: Any) -> dict[str, Any]:
            port = {"target": PORTS[name], "published": PORTS[name], "mode": "host"}
            return {"image": image, "command": command, "ports": [port], "stop_grace_period": "2s", "deploy": deploy}

        def httpd(name: str, **deploy: Any) -> dict[str, Any]:
            return service(name, "busybox:1.37", ["httpd", "-f", "-p", str(PORTS[name])], **deploy)

        redis = ["/redis-server", "--dir", "/data", "--protected-mode", "no"]
        redis += ["--appendonly", "yes", "--appendfsync", "always"]
        db = service("shop_db", IMAGE, redis, placement={"constraints": [f"node.hostname != {self.avoided}"]})
        web = httpd("shop_web", replicas=REPLICAS, placement={"max_replicas_per_node": 1})
        services = {"db": {**db, "volumes": ["data:/data"]}, "web": web, "agent": httpd("shop_agent", mode="global")}
        return {"services": services, "volumes": {"data": {}}}

    def reverted(self, earlier: Shop) -> Shop:
        return copy.deepcopy(Shop(**{**vars(earlier), "generations": self.generations, "ca": self.ca}))

    def edited(self, kind: str, chance: random.Random, data: str) -> Shop:
        """Return the configuration after an edit, which often concerns the host that has the `data`."""
        shop = copy.deepcopy(self)
        workers = [host for host in shop.members if host not in shop.managers]
        host = data if chance.random() < 0.6 else chance.choice(shop.members)
        pool, other = ("a", "b") if host in shop.pools["a"] else ("b", "a")
        label = f"{chance.randrange(10**6):06}"
        if kind == "scale" and shop.pools["spare"]:
            shop.pools[pool].append(shop.pools["spare"].pop())
        elif kind == "scale":
            shop._move(data if data in workers else chance.choice(workers), "spare")
        elif kind == "move data":
            shop.avoided = data
        elif kind == "move host":
            shop._move(host, other)
        elif kind == "reboot":
            shop.reboots[pool] = f"r{label}"
        elif kind == "reinstall":
            shop.generations[host] = shop.generations.get(host, 1) + 1
        elif kind == "engine setting":
            shop.daemon = {"labels": [f"edit={label}"]}
        elif kind == "broken engine setting":
            shop.daemon |= {"log-driver": "syslog", "log-opts": {"syslog-address": "tcp://127.0.0.1:1"}}
        elif kind == "manager swap":
            shop.managers.remove(host if host in shop.managers else chance.choice(shop.managers))
            shop.managers.append(chance.choice(workers))
        else:
            assert kind == "CA rotation"
            shop.ca += 1
        return shop

    def _move(self, host: str, pool: str) -> None:
        self.pools = {name: [one for one in hosts if one != host] for name, hosts in self.pools.items()}
        self.pools[pool].append(host)


def kinds(chance: random.Random) -> Iterator[str]:
    """Yield every kind once in a random order, again and again."""
    while True:
        yield from chance.sample(KINDS, len(KINDS))
