"""Stack on a lab: the real program on the real Pulumi engine, and what the hosts say afterwards."""

import base64
import copy
import io
import json
import os
import shutil
import ssl
import subprocess
import sys
import tarfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import yaml

from lab.api import Lab
from lab.host import SSH_OPTIONS
from lab.machine.modern import is_modern
from metalswarm.pki.authority import Authority
from metalswarm.pki.certificates import client_certificate
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.sections.swarm import Identity
from tests.demo import demo_fleet
from tests.engine.project import CHECKOUT, Outcome, Project
from tests.lab.actions import check_actions, recorded
from tests.waiting import wait_for
from tools.pulumi import pulumi

IMAGE = "metalswarm/probe:1"
PORT = 8088


def busybox_image(folder: Path) -> Path:
    """Make a root file system with busybox and a page, as a tar for `docker import`."""
    subprocess.run(["apt-get", "download", "busybox-static"], cwd=folder, check=True, capture_output=True)
    package = next(folder.glob("busybox-static_*.deb"))
    subprocess.run(["dpkg-deb", "-x", package, folder / "tree"], check=True)
    found = [path for path in (folder / "tree").rglob("busybox") if path.is_file() and path.stat().st_mode & 0o100]
    target = folder / "probe.tar"
    with tarfile.open(target, "w") as out:
        out.add(found[0], arcname="bin/busybox")
        page = b"metalswarm\n"
        entry = tarfile.TarInfo("www/index.html")
        entry.size = len(page)
        out.addfile(entry, io.BytesIO(page))
    return target


@contextmanager
def replicated_service(stack: LabStack, *, replicas: int) -> Iterator[list[str]]:
    """Publish a service on workers in host mode; yield the addresses of its replicas."""
    spec = {
        "Name": "probe",
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": IMAGE,
                "Command": ["/bin/busybox", "httpd", "-f", "-p", str(PORT), "-h", "/www"],
            },
            "Placement": {"Constraints": ["node.role==worker"], "MaxReplicas": 1},
        },
        "Mode": {"Replicated": {"Replicas": replicas}},
        "EndpointSpec": {
            "Mode": "dnsrr",
            "Ports": [{"TargetPort": PORT, "PublishedPort": PORT, "PublishMode": "host", "Protocol": "tcp"}],
        },
    }
    stack.docker("/services/create", method="POST", json=spec)
    try:
        filters = json.dumps({"service": ["probe"], "desired-state": ["running"]})

        def running() -> list[str]:
            tasks = stack.docker("/tasks", params={"filters": filters})
            return [task["NodeID"] for task in tasks if task["Status"]["State"] == "running"]

        wait_for(f"{replicas} running tasks", lambda: len(running()) == replicas, seconds=90)
        nodes = {node["id"]: name for name, node in stack.swarm_nodes().items()}
        yield sorted({stack.address(nodes[node]) for node in running()})
    finally:
        stack.docker("/services/probe", method="DELETE")


SEED = base64.b64encode(bytes(range(32))).decode()
MANAGER_KEY = "tests-only-stackengine-key-4711"


def fleet_document(lab: Lab, **changes: Any) -> dict[str, Any]:
    """Return the dev stack's document for this lab: n1 to n3 managers, n4 and n5 workers, n6 spare and off."""
    document = demo_fleet()
    if any(is_modern(host.machine_directory) for host in lab.spec.machines):
        document["docker"]["version"] = "*"  # each host gets the newest of its own sources
    text = json.dumps(document).replace("10.77.0.", str(lab.spec.subnet.network_address).rsplit(".", 1)[0] + ".")
    document = {**json.loads(text), "inventory": ["inventory.yaml"], **changes}
    # Most tests need no services.
    document["clusters"].get("blue", {}).pop("stacks", None)
    document["clusters"].get("blue", {}).pop("floating", None)
    # Backups take time to set up, and pause containers at any moment.
    document["clusters"].get("blue", {}).setdefault("backup", {"volumes": "none"})
    return document


class ApiRefusedError(Exception):
    """Refusal of an HTTP API on a host."""


class LabStack:
    """Stack `dev` of the checkout's own program, in a folder of its own; an existing one is continued.

    :ivar fleet: fleet document; edit it between runs.
    :ivar inventory: inventory; edit it between runs.
    :ivar said: output and events of all runs.
    :ivar compares: :meth:`up` and :meth:`destroy` compare their actions with a preview.
    """

    def __init__(self, folder: Path, pulumi: Path, lab: Lab, fleet: dict[str, Any] | None = None) -> None:
        self.lab = lab
        self.fleet = fleet or fleet_document(lab)
        self.inventory: dict[str, Any] = copy.deepcopy(lab.inventory(profile="default"))  # type: ignore[arg-type]
        self.project = Project(folder, pulumi, name="metalswarm")
        self.said: list[str] = []
        self.compares = True
        login = lab.bmc_login
        self.project.environment.update(
            {
                "METALSWARM_SEED": SEED,
                "METALSWARM_BMC_DEFAULT": f"{login.user}:{login.password}",
                "METALSWARM_SSH_DEFAULT_FILE": str(lab.ssh_key),
                "METALSWARM_MANAGER_DEFAULT": MANAGER_KEY,
                "PULUMI_CONTINUE_ON_ERROR": "true",
            }
        )
        self._write()
        program = (CHECKOUT / "__main__.py").read_text()
        if self.project.checkpoint.exists():  # of a lab that was kept
            self.project.write(program)
        else:
            self.project.create(program)

    def _write(self) -> None:
        for cluster in self.fleet.get("clusters", {}).values():
            assert "https" not in cluster or "server" in cluster["https"], "the default is the real Let's Encrypt"
        self.project.folder.mkdir(parents=True, exist_ok=True)
        (self.project.folder / "inventory.yaml").write_text(yaml.safe_dump(self.inventory))
        (self.project.folder / "Pulumi.dev.yaml").write_text(self._stack_file())

    def _stack_file(self) -> str:
        path = self.project.folder / "Pulumi.dev.yaml"
        before = yaml.safe_load(path.read_text()) if path.exists() else {}
        config = {**(before.get("config") or {}), "metalswarm:fleet": self.fleet}
        return yaml.safe_dump({**before, "config": config})

    def up(self, *arguments: str, timeout: float = 600, unforeseen: Collection[str] = ()) -> Outcome:
        """Run the update. In a test, fail if its actions differ from those of its preview.

        :param unforeseen: differences that result from changes by hand, which only `--refresh` would show.
        """
        self._write()
        if "PYTEST_VERSION" not in os.environ or not self.compares:  # benchmarks measure the update alone
            return self._kept(self.project.up(*arguments, timeout=timeout))
        foreseen = self.preview(*arguments)
        with recorded(self.project, self.fleet) as done:
            outcome = self._kept(self.project.up(*arguments, timeout=timeout))
        check_actions(foreseen, done, complete=outcome.ok, unforeseen=unforeseen)
        return outcome

    def preview(self, *arguments: str) -> Outcome:
        self._write()
        return self._kept(self.project.preview(*arguments))

    def refresh(self, *arguments: str) -> Outcome:
        return self._kept(self.project.refresh(*arguments))

    def destroy(self, *arguments: str, timeout: float = 600, unforeseen: Collection[str] = ()) -> Outcome:
        """Run the destroy. In a test, fail if its actions differ from those of its preview; see :meth:`up`."""
        if "PYTEST_VERSION" not in os.environ or not self.compares:
            return self._kept(self.project.destroy(*arguments, timeout=timeout))
        foreseen = self._kept(self.project.destroy_preview("--run-program", *arguments))
        with recorded(self.project, self.fleet) as done:
            outcome = self._kept(self.project.destroy(*arguments, timeout=timeout))
        check_actions(foreseen, done, complete=outcome.ok, unforeseen=unforeseen)
        return outcome

    def _kept(self, outcome: Outcome) -> Outcome:
        self.said.append(outcome.output + json.dumps(outcome.events))
        return outcome

    def add_demo_services(self) -> None:
        """Add the demo's Docker stacks, which :func:`fleet_document` leaves out."""
        shutil.copytree(CHECKOUT / "stacks", self.project.folder / "stacks", dirs_exist_ok=True)
        document = demo_fleet()
        self.fleet["clusters"]["blue"]["stacks"] = document["clusters"]["blue"]["stacks"]

    def move(self, host: str, pool: str) -> None:
        """Move a host from its pool into another, as a user edits the document."""
        for members in self.fleet["pools"].values():
            if host in members["hosts"]:
                members["hosts"].remove(host)
        self.fleet["pools"][pool]["hosts"].append(host)

    # What the living system says, asked without any code of the program.

    def address(self, host: str) -> str:
        return str(self.lab.spec.machine(host).address)

    def ssh(self, host: str, command: str, *, check: bool = True) -> str:
        done = subprocess.run(
            [*self._ssh_command(host), command],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60 * self._slowness(host),
            check=False,
        )
        assert not check or done.returncode == 0, f"{host}: {command}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def metalswarm(self, *arguments: str, timeout: float = 120) -> subprocess.CompletedProcess[str]:
        """Run a metalswarm command in the project's folder."""
        return subprocess.run(
            [sys.executable, "-m", "metalswarm.cli.main", *arguments],
            cwd=self.project.folder,
            # Docker contexts of tests are not for the user of this machine.
            env={**self.project.variables, "DOCKER_CONFIG": str(self.project.folder / "docker")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )

    def shell(self, script: str, timeout: float = 300) -> str:
        """Type commands in the project's folder, with this stack selected. They must succeed."""
        variables = {**self.project.variables, "PULUMI_STACK": self.project.stack}
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=self.project.folder,
            env=variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def tls(self, cluster: str = "blue", *, certificate: bool = True) -> ssl.SSLContext:
        authority = Authority.of(base64.b64decode(SEED), cluster, self.identity(cluster).ca)
        context = ssl.create_default_context(cadata=authority.certificate)
        if certificate:
            folder = self.project.folder / "client"
            folder.mkdir(mode=0o700, exist_ok=True)
            pem, key = client_certificate(authority, "tests", 1)
            (folder / "cert.pem").write_text(pem)
            with os.fdopen(os.open(folder / "key.pem", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as out:
                out.write(key)
            context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
        return context

    def docker(self, path: str, *, host: str = "n1", port: int = 2475, cluster: str = "blue", **kw: Any) -> Any:
        """Send a request to a manager's Docker API, through its swarm port with the client certificate."""
        with httpx.Client(verify=self.tls(cluster), timeout=30) as client:
            answer = client.request(kw.pop("method", "GET"), f"https://{self.address(host)}:{port}{path}", **kw)
        answer.raise_for_status()
        return answer.json() if answer.content.strip().startswith((b"{", b"[")) else answer.text

    def swarm_nodes(self, host: str = "n1", *, cluster: str = "blue") -> dict[str, dict[str, Any]]:
        nodes = self.docker("/nodes", host=host, cluster=cluster)
        return {
            # One that is just joining has not yet said its name.
            node["Description"].get("Hostname") or node["ID"]: {
                "id": node["ID"],
                "role": node["Spec"]["Role"],
                "availability": node["Spec"]["Availability"],
                "state": node["Status"]["State"],
                "labels": node["Spec"].get("Labels") or {},
            }
            for node in nodes
        }

    def consul(self, path: str, *, host: str = "n1", token: str | None = None, method: str = "GET") -> Any:
        """Request a path from the Consul agent of a host; the token is passed by standard input."""
        token = token or self._secrets().management_token
        options = f"--request {method} --cacert /etc/consul.d/tls/ca.pem"
        done = self._curl(host, f"{options} https://localhost:8501{path}", f'header = "X-Consul-Token: {token}"')
        return json.loads(done)

    def consul_all(self, paths: list[str], *, host: str, token: str) -> list[Any]:
        """Request several paths at once; return the answers in their order."""
        urls = " ".join(f"'https://localhost:8501{path}'" for path in paths)
        told = self._curl(host, f"--cacert /etc/consul.d/tls/ca.pem {urls}", f'header = "X-Consul-Token: {token}"')
        answers, decoder = [], json.JSONDecoder()
        while told := told.strip():
            answer, end = decoder.raw_decode(told)
            answers.append(answer)
            told = told[end:]
        assert len(answers) == len(paths)
        return answers

    def stackengine(self, path: str, *, host: str = "n1", key: str = MANAGER_KEY) -> Any:
        done = self._curl(
            host, f"-k https://{self.address(host)}:8443{path}", f'header = "Authorization: Bearer {key}"'
        )
        return json.loads(done)

    def derived_secrets(self) -> list[str]:
        """List all secrets that the seed has given the cluster's members, rotated ones included."""
        found = [SEED]
        wanted = self.identity()
        for number in range(1, max(wanted.gossip, wanted.acl) + 1):
            secrets = ClusterSecrets.derive(base64.b64decode(SEED), "blue", Identity(gossip=number, acl=number))
            found += [secrets.gossip_key, secrets.management_token]
            found += [token(f"n{i}") for token in (secrets.agent_token, secrets.swarm_token) for i in range(1, 7)]
        return found

    def readable_by_all(self, host: str, patterns: list[str]) -> list[str]:
        """List files that everybody can read and journal lines, if they contain one of the patterns."""
        script = (
            "umask 077; p=$(mktemp); cat >$p; "
            "find /etc /var /run /srv /opt /usr/local -xdev "
            "-path /var/lib/consul ! -perm /o+rx -prune -o "  # Consul chooses the modes of its snapshots
            "-type f -perm /o+r -size -4000k -print0 "
            "| xargs -0 -r grep -lsFf $p; journalctl -q --no-pager | grep -Ff $p; rm -f $p; true"
        )
        done = subprocess.run(
            [*self._ssh_command(host), script],
            input="\n".join(patterns) + "\n",
            capture_output=True,
            text=True,
            timeout=120,
            check=True,
        )
        return done.stdout.splitlines()

    def load_image(self, host: str, tar: Path) -> None:
        with tar.open("rb") as content:
            done = subprocess.run(
                [*self._ssh_command(host), f"docker import - {IMAGE}"],
                stdin=content,
                capture_output=True,
                text=True,
                timeout=60,
                check=False,
            )
        assert done.returncode == 0, done.stderr

    def _secrets(self, cluster: str = "blue") -> ClusterSecrets:
        return ClusterSecrets.derive(base64.b64decode(SEED), cluster, self.identity(cluster))

    def identity(self, cluster: str = "blue") -> Identity:
        """Read the rotation numbers in the present settings."""
        return Identity(**(self.fleet.get("clusters", {}).get(cluster) or {}).get("identity", {}))

    def _curl(self, host: str, arguments: str, config: str) -> str:
        done = subprocess.run(
            [
                *self._ssh_command(host),
                f"curl --silent --show-error --fail-with-body --max-time 20 --config - {arguments}",
            ],
            input=config,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        if done.returncode:
            raise ApiRefusedError(f"{host}: {arguments}: {done.stdout.strip()} {done.stderr.strip()}")
        return done.stdout

    def _slowness(self, host: str) -> int:
        """Return the factor for timeouts. An emulated server that runs a swarm answers late."""
        is_redundant = any(each.name == host and each.redundant for each in self.lab.spec.machines)
        return 8 if is_redundant or self.lab.spec.own_kernel else 1

    def _ssh_command(self, host: str) -> list[str]:
        connect = f"ConnectTimeout={5 * self._slowness(host)}"
        flags = [flag for option in (connect, *SSH_OPTIONS) for flag in ("-o", option)]  # the first value counts
        return ["ssh", "-i", str(self.lab.ssh_key), *flags, f"root@{self.address(host)}"]

    def links(self, outcome: Outcome, kind: str = "resourcePreEvent") -> list[tuple[str, str, str]]:
        """List the operations on our resources as (operation, type, name), in order, without unchanged ones."""
        found = []
        for operation, urn in outcome.steps(kind):
            types, name = urn.split("::")[2], urn.split("::")[-1]
            link = types.split("$")[-1].split(":")[-1]
            # The first update that succeeds creates the record of consents, which belongs to no host or cluster.
            if "dynamic/" in types and operation != "same" and link != "UsedConsents":
                found.append((operation, link, name))
        return found

    def touched(self, outcome: Outcome) -> set[str]:
        """Return the hosts and clusters with at least one changed resource."""
        return {name for _, _, name in self.links(outcome)}


_MARKER = "/var/lib/metalswarm/marker.json"


def ready_stack(folder: Path, lab: Lab, *hosts: str, **deadlines: int) -> LabStack:
    """Make a stack without clusters, with `hosts` in a pool `web` of ready hosts at generation 1."""
    stack = LabStack(folder, pulumi(), lab)
    stack.fleet["clusters"] = {}
    stack.fleet.pop("hosts", None)
    stack.fleet["pools"] = {"web": {"purpose": "ready", "hosts": list(hosts), "generation": 1, "on_destroy": "off"}}
    stack.fleet["deadlines"] |= {"boot": 30, "ssh": 15, **deadlines}
    return stack


def failure(outcome: Outcome, host: str, link: str) -> str:
    """Return the error of `link` on `host`; fail if anything else failed in this run."""
    assert not outcome.ok, outcome.output
    assert "Traceback" not in outcome.output
    told = outcome.diagnostics("error")
    (error,) = [event["message"] for event in told if event.get("urn", "").endswith(f"{link}::{host}")]
    others = [event["message"] for event in told if not event.get("urn", "").endswith(f"{link}::{host}")]
    assert len(others) <= 1, outcome.output
    assert all(message.startswith((f"{host}: stopped at {link};", "update failed")) for message in others), others
    return str(error)


def warnings(outcome: Outcome, word: str) -> list[str]:
    return [event["message"] for event in outcome.diagnostics("warning") if word in event["message"]]


def marker(stack: LabStack, host: str) -> dict[str, Any]:
    return dict(json.loads(stack.ssh(host, f"cat {_MARKER}")))
