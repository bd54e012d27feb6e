"""The tutorial's lines as they stand. Then its site gets a renewal, and the holder of its address loses power."""

import re
from pathlib import Path

import pytest

from tests.acme import always_answering
from tests.lab.labs import ssh
from tests.lab.tutorial import DOMAIN, MANAGERS, WORKER, Reader, tutorial_reader
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.alone]
COVERS = ("docs/tutorial.md", "examples/shop", "metalswarm/features/https", "metalswarm/compose/generated/proxy.py")


def test_from_a_dockerfile_to_a_site_that_survives_a_dead_server(pulumi_bin: Path, compose_bin: Path, tmp_path: Path):
    with tutorial_reader(tmp_path, pulumi_bin) as reader:
        reader.deploy()
        with always_answering(reader.visit, pause=0.2):
            reader.follow("Release a second version")
            reader.follow("Roll back")
            add_firewall_and_hurry_the_job(reader)
            renew(reader)
        assert not [line for line in reader.webhook.lines if "down" in line or "certificate" in line]
        cut_power(reader)


def add_firewall_and_hurry_the_job(reader: Reader) -> None:
    firewall = f"firewall: {{admins: [{reader.lab.spec.mirror_address}]}}"
    reader.edit("Pulumi.prod.yaml", "notify: ops", f"notify: ops\n        {firewall}")
    reader.edit("shop/compose.yaml", "0 3 * * *", "* * * * *")
    reader.type("pulumi up")


def renew(reader: Reader) -> None:
    """Order on a manager without the address, so that the challenge has to cross hosts."""

    def containers() -> list[str]:
        return [ssh(reader.lab, host, "docker ps -qf name=proxy -f name=shop_web") for host in (*MANAGERS, WORKER)]

    def serials() -> set[str]:
        return {reader.visit(host=host).serial for host in MANAGERS}

    (old,), before = serials(), containers()
    issuer = min({*MANAGERS} - {reader.holder()})
    reader.type(f"metalswarm ssh {issuer} '/usr/local/sbin/metalswarm-https renew {DOMAIN}'")
    wait_for("all proxies serve the new certificate", lambda: serials().isdisjoint({old, ""}))
    assert containers() == before


def cut_power(reader: Reader) -> None:
    holder = reader.holder()
    # A run that dies with its host holds up the next one, because nobody knows that it has ended.
    await_report(reader)
    tasks = "docker service ps shop_report --format '{{.CurrentState}}'"
    wait_for("the run has ended", lambda: "Running" not in ssh(reader.lab, holder, tasks))
    reader.lab.host(holder).kill()
    wait_for("the site answers again", lambda: not reader.visit(timeout=5).error)
    reader.webhook.await_line(f"node {holder} is down", seconds=300)
    await_report(reader)


def await_report(reader: Reader) -> None:
    def reports() -> int:
        page = reader.visit()
        assert not page.error
        return int(re.findall(r"Reports: (\d+)", page.text)[0])

    before = reports()
    wait_for("the job has written another report", lambda: reports() > before, seconds=240, interval=1)
