"""Docker stacks that cannot work, and what the preview says to them."""

from typing import Any

import pytest

from metalswarm.compose.normal_form import normalise_here
from metalswarm.compose.prepare import prepare_stacks
from metalswarm.errors import SettingsError
from tests.unit.compose.test_prepare import with_docker
from tests.unit.small_fleet import document, small_fleet

WEB = "services: {web: {image: nginx, %s}}"
MANY = "networks: {a: {ipam: {config: [{subnet: %s}]}}}\nservices: {web: {image: nginx, networks: [a]}}"


def refusals(root, *stacks: str, docker: bool = True, **cluster: Any) -> list[str]:
    """Return the problems of the stacks a, b and so on, in a cluster with the manager n1 and the worker n2."""
    wanted = document()
    names = "abc"[: len(stacks)]
    wanted["clusters"]["blue"] |= {
        "stacks": {name: {"files": f"{name}.yml", "compose": False} for name in names},
        **cluster,
    }
    wanted["pools"]["core"]["labels"] = {"tier": "web"}
    wanted["hosts"] = {"n2": {"labels": {"disk": "SSD"}}}
    for name, text in zip(names, stacks, strict=True):
        (root / f"{name}.yml").write_text(text)
    fleet = small_fleet(root, wanted)
    try:
        prepare_stacks(fleet, "blue", root, {}, normalise=normalise_here if docker else None)
    except SettingsError as error:
        return list(error.problems)
    return []


def deploy(text: str, more: str = "") -> str:
    return WEB % f"{more}deploy: {{{text}}}"


HOST_MODE = "ports: [{target: 80, published: 80, mode: host}], "
WORKS = {
    "one port with two protocols": [WEB % 'ports: ["53:53", "53:53/udp"]'],
    "a port in two stacks, on one host each": [
        deploy(
            f"placement: {{constraints: [node.hostname == n{host}]}}",
            HOST_MODE,
        )
        for host in (1, 2)
    ],
    "a port in host mode, for which Swarm finds two hosts": [WEB % "ports: [{target: 80, published: 80, mode: host}]"]
    * 2,
    "ports that Docker chooses": [WEB % 'ports: ["80", "81"]'] * 2,
    "a label in another case": [deploy("placement: {constraints: ['node.labels.disk==ssd', node.role != manager]}")],
    "a host's name with its domain": [deploy("placement: {constraints: [node.hostname == n1.example.net]}")],
    "keys that only the engine knows": [
        deploy("placement: {constraints: [node.platform.arch == x86_64, engine.labels.gpu == 1, node.id != abc]}")
    ],
    "start-first with a spare host": [deploy("update_config: {order: start-first}", HOST_MODE)],
    "a job in host mode with more runs than hosts": [deploy("mode: replicated-job, replicas: 5", HOST_MODE)],
    "an image that is built elsewhere": [WEB % "build: ."],
    "images of all registries": [
        f"services: {{web: {{image: '{image}'}}}}"
        for image in ("localhost:5000/a/b_c", "GHCR.io/a/b:V1.2-x", f"quay.io/a@sha256:{'0' * 64}")
    ],
    "paths on the hosts": [WEB % 'volumes: ["/srv/www:/www:ro", "/tmp", {type: bind, source: /run, target: /run}]'],
    "networks beside each other": [MANY % "172.31.8.0/24", MANY % "172.31.9.0/24"],
    "the host's own network": [
        "networks: {outside: {external: true, name: host}}\nservices: {web: {image: nginx, networks: [outside]}}"
    ],
    "a local network that no service uses": ["networks: {dev: {driver: bridge}}\n" + WEB % "init: true"],
}


@with_docker
@pytest.mark.parametrize("name", WORKS)
def test_what_works_is_not_refused(tmp_path, name) -> None:
    assert refusals(tmp_path, *WORKS[name]) == []


PLACED = "services.web.deploy.placement.constraints ="
ORDER = (
    "services.web.deploy.update_config.order = start-first: needs a host where the new task can start first, "
    "and none is free, because"
)
REFUSED = {
    "a port in two stacks": (
        [WEB % 'ports: ["8080:80"]', "services:\n  web:\n    image: nginx\n    ports:\n    - 8080:80"],
        "b.yml: line 4: services.web.ports = 8080: is in use by service a_web (a.yml, line 1); "
        "allowed: a free port for one of the two",
    ),
    "a port twice in a service": (
        [WEB % 'ports: ["80:80", "80:8080"]'],
        "a.yml: line 1: services.web.ports = 80: is given twice; allowed: a free port",
    ),
    "a port of all hosts and of one": (
        [WEB % 'ports: ["80:80"]', deploy("replicas: 1", HOST_MODE)],
        "b.yml: line 1: services.web.ports = 80: is in use by service a_web (a.yml, line 1); "
        "allowed: a free port for one of the two",
    ),
    "a port of each host, twice": (
        [deploy("mode: global", HOST_MODE), deploy("replicas: 1", HOST_MODE)],
        "b.yml: line 1: services.web.ports = 80: is in use by service a_web (a.yml, line 1); "
        "allowed: a free port for one of the two",
    ),
    "the port of SSH": (
        [WEB % 'ports: ["22:22"]'],
        "a.yml: line 1: services.web.ports = 22: is in use by SSH of n2; allowed: a free port",
    ),
    "the port of Docker": (
        [WEB % 'ports: ["2475:80"]'],
        "a.yml: line 1: services.web.ports = 2475: is in use by the Docker API; allowed: a free port",
    ),
    "a port of Consul in a range": (
        [WEB % 'ports: ["8499-8500:80-81"]'],
        "a.yml: line 1: services.web.ports = 8500: is in use by Consul HTTP; allowed: a free port",
    ),
    "more tasks in host mode than hosts": (
        [deploy("replicas: 3", HOST_MODE)],
        "a.yml: line 1: services.web.deploy.replicas = 3: is more than the 2 hosts that fit can run, "
        "because port 80 is in host mode; allowed: at most 2",
    ),
    "start-first in host mode without a spare host": (
        [deploy("replicas: 2, update_config: {order: start-first}", HOST_MODE)],
        f"a.yml: line 1: {ORDER} port 80 is in host mode; allowed: stop-first, or fewer replicas",
    ),
    "start-first in host mode on every host": (
        [deploy("mode: global, update_config: {order: start-first}", HOST_MODE)],
        f"a.yml: line 1: {ORDER} port 80 is in host mode; allowed: stop-first",
    ),
    "start-first with full hosts": (
        [deploy("replicas: 2, placement: {max_replicas_per_node: 1}, update_config: {order: start-first}")],
        f"a.yml: line 1: {ORDER} max_replicas_per_node is 1; allowed: stop-first, or fewer replicas",
    ),
    "a label that no pool has": (
        [deploy("placement: {constraints: [node.labels.gpu == true]}")],
        f"a.yml: line 1: {PLACED} node.labels.gpu == true: matches no host, because no host of the cluster has the "
        'label; allowed: `labels: {gpu: "true"}` in a pool or for a host',
    ),
    "a value that no pool has": (
        [deploy("placement: {constraints: [node.labels.tier == db]}")],
        f"a.yml: line 1: {PLACED} node.labels.tier == db: matches no host of the cluster; allowed: web",
    ),
    "two constraints that no host meets together": (
        [deploy("placement: {constraints: [node.role == manager, node.labels.disk == ssd]}")],
        f"a.yml: line 1: {PLACED} node.labels.disk == ssd: matches no host that meets the constraints before it; "
        "allowed: constraints that one host meets together",
    ),
    "a constraint without an operator": (
        [deploy("placement: {constraints: [node.role=manager]}")],
        f"a.yml: line 1: {PLACED} node.role=manager: has no operator; allowed: == or !=",
    ),
    "a misspelt key of a constraint": (
        [deploy("placement: {constraints: [node.label.tier == web]}")],
        f"a.yml: line 1: {PLACED} node.label.tier == web: has an unknown key, so that it matches no host; allowed: "
        "node.id, node.hostname, node.ip, node.role, node.platform.os, node.platform.arch, node.labels.<name>, "
        "engine.labels.<name>",
    ),
    "a slash in the key of a constraint": (
        [deploy("placement: {constraints: [node.labels.example.com/tier == web]}")],
        f"a.yml: line 1: {PLACED} node.labels.example.com/tier == web: has a key that Swarm refuses; "
        "allowed: letters, digits and -_.",
    ),
    "a comma in the value of a constraint": (
        [deploy("placement: {constraints: ['node.labels.disk == ssd,fast']}")],
        f"a.yml: line 1: {PLACED} node.labels.disk == ssd,fast: has a value that Swarm refuses; "
        "allowed: letters, digits, spaces and -_.:/*+?^$|\\()[]",
    ),
    "an image that Swarm would have to build": (
        ["services: {web: {build: .}}"],
        "a.yml: line 1: services.web.image: is missing, and Swarm builds none; allowed: the name of an image that you "
        "have built and pushed, or given to the hosts: metalswarm image push",
    ),
    "a file of this machine": (
        ["services:\n  web:\n    image: nginx\n    volumes: ['./nginx.conf:/etc/nginx/nginx.conf:ro']"],
        "a.yml: line 4: services.web.volumes = ./nginx.conf: exists only on this machine; allowed: `configs` or "
        "`secrets` for files, a volume for data, or an absolute path on the hosts; "
        "`compose: true` in the stack makes a config of a file",
    ),
    "a network that two stacks create": (
        ["networks: {web: {name: public}}\n" + WEB % "networks: [web]"] * 2,
        "b.yml: line 1: networks.web = public: is created by stack a too; allowed: external: true in one of the two",
    ),
    "a secret without its name": (
        [WEB % "secrets: [{target: key}]" + "\nsecrets: {key: {external: true}}"],
        'a.yml: line 1: services.web.secrets = "": is not defined in the file; allowed: key',
    ),
    "a volume without a definition": (
        [WEB % 'volumes: ["data:/data"]'],
        "a.yml: line 1: services.web.volumes = data: is not defined in the file; allowed: a name in the file's own "
        "`volumes`",
    ),
    "a network of one host": (
        ["networks: {default: {driver: bridge}}\n" + WEB % "init: true"],
        "a.yml: line 1: networks.default.driver = bridge: is a driver for networks of one host, and Swarm refuses its "
        "services; allowed: overlay, or no driver, or `compose: true` in the stack",
    ),
    "subnets of two stacks that overlap": (
        [MANY % "172.31.8.0/24", MANY % "172.31.0.0/16"],
        "b.yml: line 1: networks.a.ipam.config = 172.31.0.0/16: overlaps with network a_a; "
        "allowed: a subnet of its own",
    ),
    "a subnet with a host": (
        [MANY % "10.0.0.0/24"],
        "a.yml: line 1: networks.a.ipam.config = 10.0.0.0/24: contains the address of n1; allowed: a subnet of its own",
    ),
    "the subnet of ingress": (
        [MANY % "172.30.0.0/25"],
        "a.yml: line 1: networks.a.ipam.config = 172.30.0.0/25: overlaps with network ingress; "
        "allowed: a subnet of its own",
    ),
    "a subnet without room for tasks": (
        [MANY % "172.31.8.0/30"],
        "a.yml: line 1: networks.a.ipam.config = 172.31.8.0/30: is too small; allowed: /29 or larger",
    ),
    "replicas in mode global": (
        [deploy("mode: global, replicas: 2")],
        "a.yml: line 1: services.web.deploy.replicas: has no meaning in mode global; "
        "allowed: no replicas, or mode: replicated",
    ),
    "an update of a job": (
        [deploy("mode: replicated-job, update_config: {parallelism: 2}")],
        "a.yml: line 1: services.web.deploy.update_config: has no meaning for a job; allowed: no update_config",
    ),
    "a dot in the name of a service": (
        ["services: {web.v2: {image: nginx}}"],
        "a.yml: line 1: services.web.v2 = a_web.v2: is a name that Swarm refuses; allowed: letters, digits, - and _",
    ),
    "a long name of a network": (
        [f"networks: {{{'n' * 62}: }}\nservices: {{web: {{image: nginx, networks: [{'n' * 62}]}}}}"],
        f"a.yml: line 1: networks.{'n' * 62} = a_{'n' * 55}...: is too long; "
        "allowed: 63 characters with the name of the stack",
    ),
    "an image with an empty tag": (
        ["services: {web: {image: 'shop:${TAG-}'}}"],
        "a.yml: line 1: services.web.image = shop:: is not an image; "
        "allowed: a name in small letters, like registry.example.net/shop:4",
    ),
    "memory without a unit": (
        [deploy("resources: {limits: {memory: '512'}}")],
        "a.yml: line 1: services.web.deploy.resources.limits.memory = 512 bytes: is too little for Docker; "
        "allowed: at least 4M",
    ),
    "two volumes in one folder": (
        [WEB % 'volumes: ["/srv/a:/data", "/srv/b:/data"]'],
        "a.yml: line 1: services.web.volumes = /data: is the target of two; allowed: one target for each",
    ),
    "dnsrr with a port of all hosts": (
        [deploy("endpoint_mode: dnsrr", 'ports: ["80:80"], ')],
        "a.yml: line 1: services.web.deploy.endpoint_mode = dnsrr: cannot be combined with ports in ingress mode; "
        "allowed: vip, or ports with mode: host",
    ),
}


@with_docker
@pytest.mark.parametrize("name", REFUSED)
def test_a_refusal_has_path_value_and_advice(tmp_path, name) -> None:
    stacks, problem = REFUSED[name]
    assert refusals(tmp_path, *stacks) == [problem]


def test_without_the_docker_command_the_files_alone_are_checked(tmp_path) -> None:
    relative = "services: {web: {build: ., ports: ['22:22'], volumes: [{type: bind, source: www, target: /www}]}}"
    found = refusals(tmp_path, relative, docker=False)
    assert [line.partition(":")[2].split(":")[1].split(" = ")[0].strip() for line in found] == [
        "services.web.image",
        "services.web.volumes",
    ]


@with_docker
def test_a_later_file_replaces_what_does_not_work(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"shop": {"files": ["dev.yml", "prod.yml"], "compose": False}}
    (tmp_path / "dev.yml").write_text("services: {web: {build: ., ports: ['80:80'], volumes: ['./www:/www']}}")
    (tmp_path / "prod.yml").write_text("services: {web: {image: shop, volumes: ['/srv/www:/www'], ports: ['22:80']}}")
    with pytest.raises(SettingsError) as refused:
        prepare_stacks(small_fleet(tmp_path, wanted), "blue", tmp_path, {}, normalise=normalise_here)
    (problem,) = refused.value.problems
    assert problem.startswith("prod.yml: line 1: services.web.ports = 22")


@with_docker
def test_a_compose_file_of_a_stack_named_workloads_is_named(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["stacks"] = {"workloads": "shop.yml"}
    (tmp_path / "shop.yml").write_text(WEB % 'ports: ["2377:80"]')
    with pytest.raises(SettingsError, match=r"  shop\.yml: line 1: services\.web\.ports = 2377"):
        prepare_stacks(small_fleet(tmp_path, wanted), "blue", tmp_path, {}, normalise=normalise_here)
