"""Keys that mean something else in Swarm than in Compose, and restarts, on real engines."""

import re
from collections.abc import Callable
from typing import Any

import pytest
import yaml

from metalswarm.wait import Pending, Run, wait_until
from tests.lab.stack import IMAGE, LabStack
from tests.lab.test_compose import lab, running, stack, tasks

__all__ = ["lab", "stack"]

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = ("metalswarm/compose", "metalswarm/model/restarts.py")

SERVE = "exec /bin/busybox httpd -f -p 80 -h /www"
KEY = "-----BEGIN PRIVATE KEY-----\ntests-only\n-----END PRIVATE KEY-----"


def service(script: str = SERVE, deploy: dict[str, Any] | None = None, **keys: Any) -> dict[str, Any]:
    deploy = {"endpoint_mode": "dnsrr", **(deploy or {})}  # some kernels have no IPVS
    command = ["/bin/busybox", "sh", "-c", script]
    return {"image": IMAGE, "command": command, "stop_grace_period": "1s", "deploy": deploy, **keys}


def check(*command: str) -> dict[str, Any]:
    return {"test": ["CMD", *command], "interval": "1s", "retries": 2}


def on(host: str) -> dict[str, Any]:
    return {"placement": {"constraints": [f"node.hostname == {host}"]}}


def with_curl(stack: LabStack) -> list[str]:
    """Return mounts with the host's programs, because the static busybox resolves no names."""
    return [f"{path}:{path}:ro" for path in stack.ssh("n1", "ls -d /usr /lib /lib64", check=False).split()]


def configure(stack: LabStack, services: dict[str, Any], uploads: dict | None = None, **settings: Any) -> None:
    volumes = {"uploads": uploads or {}, "sockets": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}}
    (stack.project.folder / "compose.yaml").write_text(yaml.safe_dump({"services": services, "volumes": volumes}))
    stack.fleet["clusters"]["blue"]["stacks"] = {"shop": {"files": "compose.yaml", **settings}}


def inside(stack: LabStack, name: str, command: str) -> str:
    host, container = running(stack, name)
    return stack.ssh(host, f"docker exec {container} /bin/busybox {command}")


def nodes_of(stack: LabStack, *names: str) -> set[str]:
    return {task["NodeID"] for name in names for task in tasks(stack, name, "running")}


def until(what: str, condition: Callable[[], object]) -> None:
    wait_until(what, lambda: bool(condition()) or Pending("not yet"), deadline=Run().deadline(180))


def test_swarm_kills_a_slow_start_and_a_check_of_its_own_name(stack: LabStack) -> None:
    services = {
        "slow": service(f"/bin/busybox sleep 20; {SERVE}", healthcheck=check("/bin/busybox", "wget", "127.0.0.1")),
        "store": service(healthcheck=check("/usr/bin/curl", "-fm2", "http://store"), volumes=with_curl(stack)),
    }
    stack.ssh("n1", f"docker stack deploy --resolve-image never -c - raw <<EOF\n{yaml.dump({'services': services})}EOF")
    until("slow is killed", lambda: "unhealthy" in stack.ssh("n1", "docker service ps --no-trunc raw_slow"))
    until("store is killed", lambda: "unhealthy" in stack.ssh("n1", "docker service ps --no-trunc raw_store"))
    stack.ssh("n1", "docker stack rm raw")


def test_a_project_works_as_in_compose(stack: LabStack) -> None:
    for host in ("n1", "n2"):
        stack.ssh(host, "mkdir -p /srv/media/films")
    (stack.project.folder / "server.key").write_text(KEY)
    (stack.project.folder / ".env").write_text("PASSWORD=tests-only-word")
    services = {
        "web": service(volumes=["uploads:/uploads"]),
        "worker": service(deploy={"replicas": 2}, volumes=["uploads:/uploads:ro"]),
        "sort": service(volumes=["/srv/media:/media"]),
        "play": service(volumes=["/srv/media/films:/films:ro"]),
        "db": service(volumes=["/data", "./server.key:/tls/key:ro"], environment={"A": "${PASSWORD:-changeme}"}),
    }
    configure(stack, services)
    stack.up().expect()
    inside(stack, "web", "touch /uploads/photo")
    inside(stack, "sort", "touch /media/films/film")
    before = {name: running(stack, name) for name in ("web", "sort")}

    services["nightly"] = service("echo sent", {"restart_policy": {"condition": "any", "delay": "24h"}})
    services |= {
        "slow": service(f"/bin/busybox sleep 8; {SERVE}", healthcheck=check("/usr/bin/curl", "-f", "127.0.0.1")),
        "store": service(healthcheck=check("/usr/bin/curl", "-fm2", "http://store"), volumes=with_curl(stack)),
        "app": service(volumes=["sockets:/sockets"]),
        "search.node": service(volumes=["sockets:/sockets"], labels={"route": "search"}),
        "proxy": service(volumes=["/var/run/docker.sock:/docker.sock:ro", *with_curl(stack)]),
    }
    services["slow"]["volumes"] = with_curl(stack)
    configure(
        stack,
        services,
    )
    stack.up().expect()
    assert (running(stack, "web"), running(stack, "sort")) == (before["web"], before["sort"])
    assert len(nodes_of(stack, "web", "worker")) == 1
    assert inside(stack, "play", "ls /films") == "film"
    assert not tasks(stack, "slow", "failed") + tasks(stack, "store", "failed")
    assert inside(stack, "db", "cat /tls/key") == KEY
    assert not stack.docker("/configs")
    assert inside(stack, "proxy", "env curl -sf search.node") == "metalswarm"
    assert '"route"' in inside(stack, "proxy", "env curl -sf --unix-socket /docker.sock localhost/containers/json")
    inside(stack, "app", "touch /sockets/app")
    assert inside(stack, "search-node", "ls /sockets") == "app"

    # Each group follows the one service that has to move.
    inside(stack, "db", "touch /data/row")
    services["worker"]["volumes"] = ["uploads:/uploads"]
    targets = {name: "n2" if running(stack, name)[0] == "n1" else "n1" for name in ("web", "proxy", "db")}
    for name, host in targets.items():
        services[name]["deploy"] |= on(host)
    configure(stack, services)
    assert '`metalswarm.shared: "true"` on the volume' in stack.preview().expect(ok=False).output
    configure(stack, services, uploads={"labels": {"metalswarm.shared": "true"}})
    stack.up().expect()
    assert {name: running(stack, name)[0] for name in targets} == targets
    assert len(nodes_of(stack, "web", "worker")) == len(nodes_of(stack, "proxy", "app", "search-node")) == 1
    assert (inside(stack, "web", "ls /uploads"), inside(stack, "db", "ls /data")) == ("photo", "row")
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout

    (stack.project.folder / ".env").unlink()
    assert "there is no .env, so PASSWORD would get the default" in stack.preview().expect(ok=False).output
    (stack.project.folder / ".env").touch()


def test_repeated_crashes_are_a_fault_until_a_release_cures_them(stack: LabStack) -> None:
    def names_loop() -> bool | Pending:
        output = stack.metalswarm("status", "--stack", "dev").stdout
        return "keeps restarting" in output or Pending(output)

    crashes = "until [ -e /flags/crash ]; do /bin/busybox sleep 1; done; /bin/busybox sleep 10; exit 1"
    deploy = {**on("n2"), "restart_policy": {"delay": "1ms"}}
    # In one update, the new service would count as a new name of those with data.
    stack.fleet["clusters"]["blue"]["stacks"] = {}
    stack.up().expect()
    configure(stack, {"flaky": service(crashes, deploy, volumes=["/srv:/flags:ro"])})
    stack.up().expect()
    stack.ssh("n2", "touch /srv/crash")
    until("three tasks have crashed", lambda: len(tasks(stack, "flaky", "failed")) >= 3)
    # Between two tasks, it reports the missing task instead.
    wait_until("status names the loop", names_loop, deadline=Run().deadline(90))
    metrics = stack.metalswarm("status", "--stack", "dev", "--prometheus").stdout
    assert re.search(r'recent_restarts\{.*"shop_flaky"\} [3-5]', metrics), metrics
    assert 'metalswarm_good{stack="dev"} 0' in metrics

    configure(stack, {"flaky": service(deploy=deploy)})
    stack.up().expect()
    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status.stdout
