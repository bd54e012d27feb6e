"""Two managers on loopback addresses, with the real lego, Traefik and Consul. Only Docker's API is imitated."""

import ctypes
import json
import os
import re
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import httpx

from metalswarm.compose.generated.proxy import proxy_service
from metalswarm.compose.services.routes import NETWORK, with_routes
from metalswarm.compose.source import Source
from metalswarm.consul.register import render_swarm_policy
from metalswarm.features.https.files import HOME, PROXY_FILES, PYTHON
from metalswarm.features.https.host import settings_of
from metalswarm.features.https.program.plan import DomainReport
from metalswarm.features.https.program.store import Store
from metalswarm.features.https.spec import HttpsRole
from metalswarm.features.notify.tick import CERTIFICATE_FAULTS
from metalswarm.settings.sections.https import HttpsSpec
from tests.acme import Knot, Page, Pebble, listens, running, self_signed, visit
from tests.host_python import HOST_PYTHON
from tests.waiting import wait_for
from tools.acme import traefik

ADDRESSES, APP_PORT = ("127.0.0.11", "127.0.0.12"), 8000
_CLONE_NEWNET = 0x40000000
_MANAGEMENT = "00000000-0000-4000-8000-00000000000a"


@contextmanager
def own_network() -> Iterator[None]:
    """Give this thread, and all that it starts, a network with only loopback. No real ACME server is in reach."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as former:
        assert libc.unshare(_CLONE_NEWNET) == 0
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            yield
        finally:
            assert libc.setns(former.fileno(), _CLONE_NEWNET) == 0


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server
        finally:
            server.shutdown()


class Swarm(socketserver.ThreadingUnixStreamServer):
    """Docker's API. Each service has a task at each of the addresses. The last proxy is the only container."""

    def __init__(self, folder: Path) -> None:
        super().__init__(str(folder / "docker.sock"), _Api)
        self.services, self.has_leader = [], True
        self.addresses, self.proxy_process, self.proxy_log = ("127.0.0.1", "127.0.0.2"), None, None

    def deploy(self, **labels: dict[str, str]) -> None:
        """Replace all services. Each argument has the `deploy.labels` of one."""
        normal = {"services": {name: {"deploy": {"labels": given}} for name, given in labels.items()}}
        services = with_routes([Source("shop", {}, is_proxied=True)], {"shop": normal})["shop"]["services"]
        specs = ({"Name": f"shop_{name}", "Labels": service["deploy"]["labels"]} for name, service in services.items())
        self.services = [{"ID": spec["Name"], "Spec": spec} for spec in specs]

    @contextmanager
    def proxy(self, address: str, home: Path, *more: str) -> Iterator[None]:
        """Run Traefik with the options of the proxy's Docker stack."""
        (home / "proxy").mkdir(exist_ok=True)
        options = (
            f"--entrypoints.web.address={address}:80",
            f"--entrypoints.websecure.address={address}:443",
            f"--entrypoints.metalswarm.address={address}:8403",
            f"--providers.file.directory={home}/proxy",
            f"--providers.swarm.endpoint=unix://{self.server_address}",
            *more,
        )
        for path, text in PROXY_FILES.items():
            (home / "proxy" / Path(path).name).write_text(text)
        self.proxy_log = home / "traefik.log"
        command = proxy_service(HttpsSpec("", options=options))["command"]
        with running(self.proxy_log, traefik(), *command) as self.proxy_process:
            wait_for("Traefik serves TLS", lambda: _serves_tls(address))
            yield


def _serves_tls(address: str) -> bool:
    """Traefik listens before it has loaded its first configuration, and closes each connection until then."""
    try:
        return bool(ssl.get_server_certificate((address, 443), timeout=5))
    except OSError:
        return False


class _Application(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"hello")


class _Api(BaseHTTPRequestHandler):
    def do_GET(self):
        swarm, path = self.server, re.sub(r"^/v[\d.]+|\?.*", "", self.path)
        network = {"ID": "net", "Id": "net", "Name": NETWORK, "Spec": {"Name": NETWORK}, "Scope": "swarm"}
        asked = json.loads(parse_qs(urlsplit(self.path).query).get("filters", ["{}"])[0]).get("service")
        tasks = [
            {
                "ID": str(slot),
                "Slot": slot,
                "ServiceID": service,
                "Status": {"State": "running"},
                "DesiredState": "running",
                "NetworksAttachments": [{"Network": network, "Addresses": [f"{address}/8"]}],
            }
            for service in asked or [service["ID"] for service in swarm.services]
            for slot, address in enumerate(swarm.addresses)
        ]
        answers = {
            "/services": swarm.services,
            "/tasks": tasks,
            "/networks": [network],
            "/containers/json": [{"Id": "proxy"}] if swarm.proxy_process else [],
            "/containers/proxy/json": {"Id": "proxy", "State": {"Pid": getattr(swarm.proxy_process, "pid", 0)}},
        }
        self.do_HEAD()
        if path == "/containers/proxy/logs":
            self.wfile.write(swarm.proxy_log.read_bytes())
        else:
            self.wfile.write(json.dumps(answers.get(path, {"ApiVersion": "1.45"})).encode())

    def do_HEAD(self):
        self.send_response(200 if self.server.has_leader else 503)
        self.send_header("Api-Version", "1.45")
        self.end_headers()

    def log_message(self, *_):
        pass


class Manager:
    def __init__(self, cluster: Cluster, address: str) -> None:
        self.cluster, self.address, self.home = cluster, address, cluster.folder / address
        self.faults_file = self.home / Path(CERTIFICATE_FAULTS).relative_to(HOME)
        role = HttpsRole(
            "blue", "ops@shop.test", **cluster.pebble.settings, address=address, proxies=ADDRESSES, seed_number=1
        )
        self.settings = replace(
            settings_of(role),
            home=str(self.home),
            proxy_directory=str(self.home / "proxy"),
            token_header=str(self.home / "token"),
            consul_binary=str(cluster.programs.consul),
            consul_ca=str(cluster.folder / "consul.pem"),
            docker_socket=str(cluster.folder / "docker.sock"),
        )
        self.home.mkdir(parents=True, exist_ok=True)
        for path, text in PYTHON.files_in(str(self.home)).items():
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            Path(path).write_text(text)
        (self.home / "token").write_text(f"X-Consul-Token: {cluster.token(https=True)}\n")
        self._command = [HOST_PYTHON, "-IS", str(self.home)]
        self.timer, self._proxy = cluster.enter_context(ExitStack()), cluster.enter_context(ExitStack())
        self.restart_proxy()
        self.configure()

    def configure(self, **changes) -> None:
        self.settings = replace(self.settings, **changes)
        self.timer.close()
        (self.home / "settings.json").write_text(json.dumps(asdict(self.settings)))
        (self.home / "key").write_text(str(self.settings.seed_number) * 64)
        stopped = threading.Event()
        thread = threading.Thread(target=self._play_timer, args=(stopped,))
        thread.start()
        self.timer.callback(thread.join)
        self.timer.callback(stopped.set)

    def _play_timer(self, stopped: threading.Event) -> None:
        while not stopped.wait(1):
            subprocess.run([*self._command, "sync"], check=False)

    def restart_proxy(self, *options: str) -> None:
        self._proxy.close()
        self._proxy.enter_context(self.cluster.swarm.proxy(self.address, self.home, *options))

    def run(self, *arguments: str, stdin: str = "", fails: bool = False) -> str:
        environment = os.environ | {"PATH": f"{self.cluster.programs.lego}:{os.environ['PATH']}"}
        command = [*self.cluster.wrapper, *self._command, *arguments]
        done = subprocess.run(
            command, cwd=self.home, env=environment, input=stdin, capture_output=True, text=True, timeout=300
        )
        assert bool(done.returncode) == fails and "Traceback" not in done.stderr, done.stderr  # noqa: PT018
        return done.stderr if fails else done.stdout

    def report(self) -> list[DomainReport]:
        return [DomainReport(**row) for row in json.loads(self.run("report"))]

    def faults(self) -> str:
        faults = map(json.loads, self.faults_file.read_text().splitlines())
        texts = ((fault["domain"], ": ".join(filter(None, (fault["state"], fault["error"])))) for fault in faults)
        return "".join(f"{domain} {text}\n" for domain, text in texts)

    def visit(self, domain: str, root: Path | None = None) -> Page:
        return visit(self.address, domain, root or self.cluster.pebble.root)

    def pass_time(self, domain: str, seconds: float) -> None:
        """Make the records of a domain older."""
        store = Store(self.settings)
        for name, entry in store.records().entries.items():
            if f"/{domain}/" in name:
                store.save(
                    name, entry | {key: entry[key] - seconds for key in ("began", "begins", "ends") if key in entry}
                )


class Cluster(ExitStack):
    def start(self, folder: Path, programs: SimpleNamespace, dns: Knot | None = None) -> Cluster:
        """Start all servers. With `dns`, that is the only resolver of Pebble and of the managers' program."""
        self.folder, self.programs, self.dns, self.wrapper = folder, programs, dns, []
        self.enter_context(own_network())
        if dns:
            self.enter_context(dns).start(f"*.public A {ADDRESSES[1]}")
            (folder / "resolv.conf").write_text(f"nameserver {dns.server.partition(':')[0]}\n")
            script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
            self.wrapper = ["unshare", "--mount", "sh", "-c", script, str(folder / "resolv.conf")]
        self.swarm = self.enter_context(serving(Swarm(folder)))
        self.enter_context(serving(ThreadingHTTPServer(("127.0.0.1", APP_PORT), _Application)))
        self.pebble = self.enter_context(Pebble(folder / "pebble", "127.0.0.1")).start(dns.server if dns else "")
        certificate, _ = self_signed(folder, "consul", "DNS:localhost")
        tls, headers = ssl.create_default_context(cafile=certificate), {"X-Consul-Token": _MANAGEMENT}
        client = httpx.Client(
            base_url="https://localhost:8501/v1", verify=tls, headers=headers, trust_env=False, timeout=30
        )
        self.consul = self.enter_context(client)
        self._start_consul()
        self.managers = [Manager(self, address) for address in ADDRESSES]
        return self

    def await_site(self, domain: str, *, root: Path | None = None, former: str = "") -> str:
        """Wait until both proxies serve the application with one certificate, and return its serial number."""

        def is_served() -> bool:
            first, second = (manager.visit(domain, root) for manager in self.managers)
            return first == second and first.text == "hello" and first.serial != former

        wait_for(f"both proxies serve {domain}", is_served)
        return self.managers[0].visit(domain, root).serial

    def token(self, *, https: bool) -> str:
        """Return a token with the rights that a member gets."""
        rules = render_swarm_policy(SimpleNamespace(host="n1", address="127.0.0.1", https=https))
        policy = self.consul.put("acl/policy", json={"Name": os.urandom(4).hex(), "Rules": rules}).json()
        return self.consul.put("acl/token", json={"Policies": [{"ID": policy["ID"]}]}).json()["SecretID"]

    @contextmanager
    def without_consul(self) -> Iterator[None]:
        _stop(self._agent)
        try:
            yield
        finally:
            self._start_consul()

    def _start_consul(self) -> None:
        config = {
            "disable_update_check": True,
            "connect": {"enabled": False},
            "performance": {"raft_multiplier": 1},
            "ports": {"http": -1, "https": 8501, "grpc": -1, "grpc_tls": -1, "dns": -1},
            "tls": {"https": {"cert_file": "consul.pem", "key_file": "consul.key"}},
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": _MANAGEMENT}},
        }
        (self.folder / "consul.json").write_text(json.dumps(config))
        options = [
            "-server",
            "-bootstrap",
            "-node=n1",
            "-bind=127.0.0.1",
            "-data-dir=consul",
            "-config-file=consul.json",
        ]
        self._agent = self.enter_context(running(self.folder / "consul.log", self.programs.consul, "agent", *options))
        wait_for(
            "Consul leads", lambda: listens("127.0.0.1", 8501) and "passing" in self.consul.get("health/node/n1").text
        )


def _stop(process: subprocess.Popen | None) -> None:
    if process:
        process.kill()
        process.wait()
