"""A manager's Docker socket and files for the real programs of the timers. Tests play the part of the nodes."""

import json
import os
import re
import subprocess
import tempfile
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import UnixStreamServer

import pytest

from metalswarm.cluster.scheduled_job import scheduled_jobs
from metalswarm.features.timers.engine import Engine
from metalswarm.model.labels import SCHEDULE_LABEL
from metalswarm.model.node import Node
from metalswarm.model.service import Service
from metalswarm.model.snapshot import Snapshot
from metalswarm.model.task import ENDED, Task
from tests.host_python import HOST_PYTHON

MIDNIGHT = int(datetime(2026, 1, 1, tzinfo=UTC).timestamp())


class World:
    """A swarm of n1 to n3, seen from n1.

    :ivar failing: requests that begin with this text are refused.
    :ivar runs: number of tasks that scaling has created.
    """

    def __init__(self, root):
        self.root, self.engine = root, Engine(f"{root}/run/docker.sock")
        self.now, self.leads, self.failing, self.runs = MIDNIGHT, True, None, 0
        self.services, self.configs, self.tasks, self.labels = {}, {}, [], {}
        self.networks, self.containers = {}, {}
        self.nodes = {
            name: {"ID": name, "Spec": {"Availability": "active"}, "Status": {"State": "ready"}}
            for name in ("n1", "n2", "n3")
        }

    @property
    def stamp(self):
        return f"{datetime.fromtimestamp(self.now, UTC):%Y-%m-%dT%H:%M:%S}.123456789Z"

    @property
    def job(self):
        lists = ([*self.configs.values()], [*self.services.values()], self.tasks, [*self.nodes.values()])
        configs, services, tasks, nodes = json.loads(json.dumps(lists))
        swarm = Snapshot([*map(Service.of, services)], [*map(Task.of, tasks)], [*map(Node.of, nodes)])
        return scheduled_jobs(configs, swarm)[0]

    def write(self, path, text):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def run_installed(self, program):
        """Run the files that a host gets with the command of their unit, and return the output."""
        for path, text in program.contents.items():
            self.write(path, re.sub('"(?=/(run|var)/)', f'"{self.root}', text) if path.endswith(".py") else text)
        flags, folder = "".join(program.units.values()).split("python3 ")[1].split()[:2]
        done = subprocess.run([HOST_PYTHON, flags, f"{self.root}{folder}"], capture_output=True, text=True)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    def deploy(self, name, schedule="", *, replicas=0, **template):
        if schedule:
            template["RestartPolicy"] = {"Condition": "none"}
        labels, mode = {SCHEDULE_LABEL: schedule} if schedule else {}, {"Replicated": {"Replicas": replicas}}
        self._update({"Name": name, "Labels": labels, "Mode": mode, "TaskTemplate": {"ContainerSpec": {}, **template}})

    def roll_back(self, name):
        self._update(self.services[name]["PreviousSpec"])

    def add_task(self, service, state="running", node="n2", error="", wanted="running"):
        self.tasks.append(
            {
                "ID": f"task{len(self.tasks)}",
                "ServiceID": service,
                "Slot": 1,
                "NodeID": node,
                "CreatedAt": self.stamp,
                "UpdatedAt": self.stamp,
                "DesiredState": wanted,
                "Status": {"State": state, "Err": error, "Timestamp": self.stamp},
                "Spec": self.services[service]["Spec"]["TaskTemplate"],
            }
        )

    def end_task(self, state="complete", error=""):
        self.tasks[-1] |= {"DesiredState": "shutdown", "Status": {"State": state, "Err": error}}

    def _update(self, spec):
        name = spec["Name"]
        previous = {"PreviousSpec": self.services[name]["Spec"]} if name in self.services else {}
        self._store(self.services, spec)
        self.services[name] |= previous
        own = [task for task in self.tasks if task["ServiceID"] == name]
        if spec["Mode"]["Replicated"]["Replicas"]:
            self.runs += 1
            self.add_task(name)
        for task in own:
            task["DesiredState"] = "remove"
            if task["Status"]["State"] in (*ENDED, "pending"):
                self.tasks.remove(task)

    def _store(self, objects, spec):
        name = spec["Name"]
        version = objects[name]["Version"]["Index"] + 1 if name in objects else 1
        objects[name] = {"ID": name, "Spec": spec, "Version": {"Index": version}, "UpdatedAt": self.stamp}

    def get(self, path):
        if "/logs?" in path:
            return b"\1\0\0\0\0\0\0\4out\n\2\0\0\0\0\0\0\4err\n"
        swarm = {"NodeID": "n1", "ControlAvailable": True, "Managers": len(self.nodes)}
        return {
            "/info": {"Swarm": swarm, "DockerRootDir": f"{self.root}/docker"},
            "/swarm": {"Spec": {"Labels": self.labels}},
            "/nodes/n1": {"ManagerStatus": {"Leader": self.leads}},
            "/nodes": [*self.nodes.values()],
            "/services": [*self.services.values()],
            "/tasks": self.tasks,
            "/containers/json": [*self.containers.values()],
            **{f"/containers/{id_}/json": container for id_, container in self.containers.items()},
            **{f"/networks/{name}?verbose=true": network for name, network in self.networks.items()},
            "/configs": [*self.configs.values()],
            **{f"/configs/{name}": config for name, config in self.configs.items()},
        }[path]

    def post(self, path, spec):
        objects = self.services if path.startswith("/services") else self.configs
        version = objects[spec["Name"]]["Version"]["Index"] if spec["Name"] in objects else ""
        if path.partition("version=")[2] != str(version):
            return 500, {"message": "update out of sequence"}
        if objects is self.services:
            self._update(spec)
        else:
            self._store(objects, spec)
        return 200, {}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        world, body = self.server.world, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if world.failing and self.requestline.startswith(world.failing):
            status, answer = 503, {"message": "The swarm does not have a leader"}
        elif self.command == "DELETE":
            status, answer = 200, world.configs.pop(self.path.removeprefix("/configs/"))
        elif body:
            status, answer = world.post(self.path, json.loads(body))
        else:
            status, answer = 200, world.get(self.path)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    def do_POST(self):
        self.do_GET()

    def do_DELETE(self):
        self.do_GET()


@pytest.fixture
def world(monkeypatch):
    with tempfile.TemporaryDirectory() as folder:  # the path of a socket must be short
        world = World(Path(folder))
        world.write("run/systemctl", f"#!/bin/sh\n[ ! -e {folder}/stopped ]\n").chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}/run:{os.environ['PATH']}")
        monkeypatch.setenv("no_proxy", "*")
        with UnixStreamServer(f"{folder}/run/docker.sock", _Handler) as server:
            server.world = world
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            yield world
            server.shutdown()
