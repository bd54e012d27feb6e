"""Somebody who types Pulumi commands in a project on fake metal, and follows the advice of each refusal."""

import copy
import json
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import yaml

from tests.engine.fakemetal.stack import create_stack
from tests.engine.project import Outcome, Project
from tests.lab.advice import advice_of, parts_of
from tests.unit.small_fleet import document, write_inventory


@dataclass
class Operator:
    """:ivar refusals: what Metalswarm has refused so far."""

    project: Project
    fleet: dict[str, Any]
    refusals: list[str] = field(default_factory=list)

    @classmethod
    def build(cls, folder: Path, pulumi: Path) -> Operator:
        """Build a cluster of n1 and n2 with a Docker stack and a hook. n4 is a spare, and n3 and n5 are in no pool."""
        project = create_stack(folder, pulumi)
        project.environment |= {"FAKE_PLAN": "yes", "PULUMI_RUN_PROGRAM": "true"}
        write_inventory(folder, **{f"n{number}": {"blank": True} for number in range(1, 6)})
        (folder / "shop.yml").write_text("services: {web: {image: nginx}}\n")
        fleet = document()
        fleet["clusters"]["blue"] |= {"backup": {"automatic": False, "volumes": "none"}, "stacks": {"shop": "shop.yml"}}
        del fleet["pools"]["engines"]
        built = cls(project, fleet)
        built.save()
        project.up().expect()
        return built

    def copy(self, folder: Path) -> Operator:
        other = Operator(self.project.copy(folder), copy.deepcopy(self.fleet))
        (folder / "steps").write_text("")
        return other

    def other_stack(self, name: str, host: str) -> Operator:
        """Create a second stack in the same project and backend, with one ready host."""
        self.type(f"pulumi stack init {name} --no-select")
        fleet = {"inventory": ["inventory.yaml"], "pools": {"spare": {"purpose": "ready", "hosts": [host]}}}
        fleet["pools"]["spare"]["generation"] = 1
        other = Operator(replace(self.project, stack=name), fleet, self.refusals)
        other.save()
        return other

    def save(self) -> None:
        self.project.config({"metalswarm:fleet": json.dumps(self.fleet)})

    def type(self, command: str, *, ok: bool = True) -> str:
        """Type a command. This stack is the selected one, and questions are answered with yes."""
        selected = {"PULUMI_STACK": self.project.stack, "PULUMI_SKIP_CONFIRMATIONS": "true"}
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.project.folder,
            env={**self.project.variables, **selected},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
            check=False,
        )
        assert (done.returncode == 0) == ok, f"{command}\n{done.stdout}"
        return done.stdout

    def refused(self, outcome: Outcome | str, words: str) -> str:
        """Check a refusal, and return its advice."""
        output = outcome if isinstance(outcome, str) else outcome.expect(ok=False).output
        assert words in output, output
        assert "Traceback" not in output, output
        assert "unexpected" not in output, output
        self.refusals.append(words)
        return advice_of(output)

    def follow(self, advice: str) -> None:
        parts = parts_of(advice)
        assert parts, f"nothing to type in {advice!r}"
        for part in parts:
            if len(part) == 1:
                self.type(part[0])
                continue
            verb, setting, _ = part
            path, _, value = setting.partition(": ")
            *sections, key = path.split(".")
            place = self.fleet
            for section in sections:
                place = place[section]
            if verb == "set":
                place[key] = yaml.safe_load(value)
            else:
                del place[key]
            self.save()

    def urn(self, kind: str, name: str) -> str:
        (urn,) = {entry["urn"] for entry in self.resources() if entry["urn"].endswith(f":{kind}::{name}")}
        return urn

    def resources(self) -> list[dict[str, Any]]:
        return self.project.export().get("resources") or []

    def world(self) -> dict[str, Any]:
        """Return what the servers, the swarm and Consul are like."""
        return json.loads((self.project.folder / "world.json").read_text())

    def steps(self) -> list[str]:
        """Return everything that was done to a host or cluster since :meth:`copy`."""
        return (self.project.folder / "steps").read_text().splitlines()

    def assert_settled(self) -> None:
        preview = self.project.preview().expect()
        assert set(preview.changes) == {"same"}, preview.output
