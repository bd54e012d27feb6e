"""A cluster of an earlier version with a built site, HTTPS, a migration, a schedule, notifications and backups."""

from pathlib import Path

import pytest
import yaml

from metalswarm.settings.sections.https import HttpsSpec
from tests.acme import Pebble, visit
from tests.lab.backups import configure, offer_backup_server, says
from tests.lab.built_site import DOMAIN, MANAGER, WORKER, certificate_of, context_of, describe_site, write_version
from tests.lab.database import DATA, DB, VOLUME
from tests.lab.labs import small_lab
from tests.lab.other_commit import use_checkout, use_commit
from tests.lab.stack import LabStack
from tests.waiting import wait_for
from tests.webhook import Webhook

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/stored", "metalswarm/compose", "metalswarm/deployment", "metalswarm/features")

ORDERED = "ordered.test"
"""Second domain of the site, whose certificate comes from the ACME server."""
REPORT = {
    "image": "busybox:1.37",
    "command": "mktemp -p /runs",
    "volumes": ["runs:/runs"],
    "deploy": {"labels": {"metalswarm.schedule": "17 3 29 2 *"}, "placement": DB["deploy"]["placement"]},
}


def write_files_of_the_release(stack: LabStack) -> None:
    """Give the site a database instead of its shared volume, and a scheduled job."""
    file = context_of(stack) / "compose.yaml"
    document = yaml.safe_load(file.read_text())
    services = document["services"]
    del services["web"]["volumes"], services["migrate"]["volumes"]
    services["migrate"]["command"] = "true"
    services["db"] = DB | {"image": "busybox:1.37", "deploy": {"endpoint_mode": "dnsrr"}}
    services["web"]["deploy"]["labels"]["metalswarm.domain"] += f", {ORDERED}:8000"
    services["report"] = REPORT
    file.write_text(yaml.safe_dump({"services": services, "volumes": {"data": {}, "runs": {}}}))


def own_tasks(stack: LabStack) -> dict[str, str]:
    """Return the state of each task that the site's services have or had."""
    tasks = stack.docker("/tasks", params={"filters": '{"service": ["shop_web", "shop_migrate", "shop_db"]}'})
    return {task["ID"]: task["Status"]["State"] for task in tasks}


def scheduled_runs(stack: LabStack) -> list[str]:
    """Return the file of each run. Swarm deletes the task of a run that has ended."""
    return stack.ssh(WORKER, "find /var/lib/docker/volumes -path '*/shop_runs/_data/*'").split()


def served(stack: LabStack) -> str:
    return visit(stack.address(MANAGER), DOMAIN, certificate_of(stack)).text


@pytest.fixture
def lab():
    with small_lab(hosts=2) as lab:
        offer_backup_server(lab)
        yield lab


@pytest.fixture
def pebble(lab, tmp_path: Path):
    with Pebble(tmp_path / "pebble", str(lab.spec.mirror_address)) as pebble:
        yield pebble.start()


@pytest.fixture
def webhook(lab):
    with Webhook(str(lab.spec.mirror_address)) as webhook:
        yield webhook


@pytest.fixture
def stack(lab, pebble: Pebble, webhook: Webhook, pulumi_bin: Path, compose_bin: Path, tmp_path: Path) -> LabStack:
    stack = describe_site(lab, pulumi_bin, tmp_path / "project", megabytes=1)
    write_files_of_the_release(stack)
    cluster = stack.fleet["clusters"]["blue"]
    cluster["https"] |= {**pebble.settings, "image": HttpsSpec.image}  # the only tag that the lab has
    cluster |= {"notify": "ops", "backup": {"automatic": False}}
    configure(stack, to=[MANAGER, WORKER], schedule="weekly")
    stack.project.environment["METALSWARM_SECRET_OPS"] = webhook.url
    pebble.point(ORDERED, stack.address(MANAGER))
    return stack


def deploy_with(stack: LabStack, commit: str) -> None:
    """Run the first update with the code of a commit, and let the scheduled job run once."""
    stack.compares = False
    use_commit(stack, commit, stack.project.folder.with_name("release"))
    stack.up(timeout=900).expect()
    stack.ssh(MANAGER, "docker service scale --detach shop_report=1")
    wait_for("the scheduled job has run", lambda: bool(scheduled_runs(stack)), seconds=60)


def test_the_upgrade_takes_the_secret_out_of_the_image_and_keeps_data_and_certificates(
    stack: LabStack, pebble: Pebble, webhook: Webhook
):
    (context_of(stack) / ".env").write_text("TOKEN=made-up-for-this-test\n")
    deploy_with(stack, "9da3a9f")
    stack.ssh(WORKER, f"echo before >{DATA}/release")
    says(stack, "volume backup")
    time = stack.ssh(WORKER, f"date -u +%FT%TZ; echo after >{DATA}/release")
    before, orders, page = own_tasks(stack), pebble.orders, visit(stack.address(MANAGER), ORDERED, pebble.root)
    assert sorted(before.values()) == ["complete", "running", "running", "running"]
    assert orders in (1, 2), "the timer of that release can also order for the domain with an own certificate"
    assert page.text == "1"

    use_checkout(stack)
    stack.compares = True
    assert "add `.env` to shop/.dockerignore" in stack.preview().expect(ok=False).output
    with (context_of(stack) / ".dockerignore").open("a") as rules:
        rules.write("\n.env\n")
    stack.up().expect()
    stack.ssh(MANAGER, "systemctl start metalswarm-https-renew.service metalswarm-schedules.service")
    says(stack, "status")
    assert set(stack.preview("--refresh").expect().changes) == {"same"}
    assert served(stack) == "1"
    assert len(scheduled_runs(stack)) == 1
    assert (pebble.orders, visit(stack.address(MANAGER), ORDERED, pebble.root)) == (orders, page)
    (message,) = webhook.lines
    assert "test" in message

    says(stack, f"volume restore {VOLUME} --time {time}")
    assert stack.ssh(WORKER, f"cat {DATA}/release") == "before"

    write_version(stack, "2")
    stack.up().expect()
    assert served(stack) == "2"


def processes(stack: LabStack) -> dict[str, str]:
    """Return the start of each host's engine, Consul agent and running containers."""
    units = "systemctl show --property=InvocationID docker consul"
    containers = "docker ps --quiet | sort | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}'"
    return {host: stack.ssh(host, f"{units}; {containers}") for host in (MANAGER, WORKER)}


@pytest.mark.job("quiet")
def test_an_upgrade_that_changes_no_default_restarts_no_service_and_runs_no_job(stack: LabStack, pebble: Pebble):
    deploy_with(stack, "d657c355")
    tasks, started, orders = own_tasks(stack), processes(stack), pebble.orders
    assert sorted(tasks.values()) == ["complete", "running", "running", "running"]

    use_checkout(stack)
    stack.compares = True
    stack.up().expect()
    stack.ssh(MANAGER, "systemctl start metalswarm-https-renew.service metalswarm-schedules.service")
    says(stack, "status")
    assert (own_tasks(stack), processes(stack), pebble.orders) == (tasks, started, orders)
    assert len(scheduled_runs(stack)) == 1
    assert set(stack.preview("--refresh").expect().changes) == {"same"}
