"""Changed settings of each host, and the way of a report through the engine's log."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.commands.review.report import Report, changed_settings
from metalswarm.settings.codec import plain_values
from tests.lab.scenario import patched
from tests.unit.small_fleet import document, small_fleet

CASES = yaml.safe_load("""
nothing:
  edit: {limits: {max_unavailable: 1}, deadlines: {boot: 20m}}
  changed: {}
settings of hosts:
  edit: {pools: {core: {labels: {tier: core}}}, hosts: {n2: {generation: 2, hold: RMA 4711}}}
  changed:
    n1: {labels.tier: ['', core]}
    n2: {labels.tier: ['', core], generation: ['1', '2'], hold: ['', RMA 4711]}
settings that hosts share:
  edit: {docker: {daemon: {mtu: 1400}}, consul: {version: 1.16.0}, clusters: {blue: {identity: {ca: 2}}}}
  changed:
    n1: &member
      docker.daemon.mtu: ['1450', '1400']
      consul.version: [1.15.4, 1.16.0]
      clusters.blue.identity.ca: ['1', '2']
    n2: *member
    n3: {docker.daemon.mtu: ['1450', '1400']}
a new seed:
  edit: {seed_number: 2, clusters: {blue: {identity: {ca: 3}}}}
  changed:
    n1: &rotated
      clusters.blue.identity.acl: ['1', 1 of seed 2]
      clusters.blue.identity.ca: ['1', 3 of seed 2]
      clusters.blue.identity.gossip: ['1', 1 of seed 2]
      clusters.blue.identity.join: ['1', 1 of seed 2]
      clusters.blue.identity.swarm: ['1', 1 of seed 2]
    n2: *rotated
values for Compose files:
  edit:
    clusters: {blue: {stacks: {shop: {files: shop.yml, environment: {PASSWORD: hunter2}}}}}
  changed: {}
another purpose:
  edit: {pools: {core: {hosts: [n1, n2, n3]}, engines: null}, docker: {daemon: {mtu: 1450}}}
  changed:
    n3:
      pool: [engines, core]
      purpose: [docker, swarm]
      cluster: ['', blue]
      role: ['', worker]
      generation: ['0', '1']
      on_destroy: [keep, 'off']
added and removed hosts:
  edit: {pools: {core: {hosts: [n1, n5]}}}
  changed: {n2: {pool: [core, ''], cluster: [blue, '']}, n5: {pool: ['', core], cluster: ['', blue]}}
""")


@pytest.mark.parametrize("name", CASES)
def test_an_edit_and_the_changed_settings(tmp_path: Path, name: str) -> None:
    def settings(edit: dict[str, Any]) -> dict[str, Any]:
        return plain_values(small_fleet(tmp_path, patched(document(), edit)))

    found = changed_settings(settings({}), settings(CASES[name]["edit"]))
    assert {host: {key: list(pair) for key, pair in of.items()} for host, of in found.items()} == CASES[name]["changed"]


def test_before_the_first_update_every_host_is_new(tmp_path: Path) -> None:
    found = changed_settings({}, plain_values(small_fleet(tmp_path)))
    assert found["n3"] == {"pool": ("", "engines")}
    assert set(found) == {"n1", "n2", "n3", "n4"}


def test_a_report_survives_the_log_and_other_messages_are_none() -> None:
    report = Report(("a <b> & c",), ("n1",), {"n1": ("running",)}, True, {"n1": {"hold": ("", 'a "quoted" täxt')}})
    assert Report.read(report.message()) == report
    assert Report.read("beginning rpc register resource") is None
