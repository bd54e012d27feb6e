"""The guide "Staging and production", then forced replacements, a rename and a destroy, under a client's load."""

import base64
import json
import re
import shlex
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import httpx
import pytest
import yaml

from metalswarm.features.backups.keys import repository_password
from metalswarm.settings.load import FLEET_KEY
from tests.lab.advice import advice_of, parts_of
from tests.lab.environments import WEB_PORT, Reader, environments_reader
from tests.lab.labs import ssh
from tests.lab.postgres import query
from tests.lab.test_installed import YES
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.story, pytest.mark.lengthy]
COVERS = ("docs/operations/environments.md", "metalswarm/commands/environments", "metalswarm/runtime")
_REPOSITORY = "/var/lib/metalswarm-backup/repository"


def test_production_is_served_whatever_happens_to_staging_and_to_its_own_state(pulumi_bin: Path, tmp_path: Path):
    with environments_reader(tmp_path, pulumi_bin) as reader:
        build_production(reader)
        with writing_rows(reader.address("n2")):
            reader.type("metalswarm volume backup shop_data --stack prod")
            backups, database = snapshots(reader), containers(reader, "n2", "shop_db")
            create_staging(reader)
            assert_staging_opens_only_itself(reader)
            reader.type("pulumi stack export --stack prod --file ../state.json")
            take_change_to_production(reader)
            move_server(reader)
            running = containers(reader, "n1"), containers(reader, "n2")
            import_older_state(reader)
            force_replacements(reader)
            rename_production(reader)
            for _ in reader.follow("Remove staging"):
                pass
            assert (containers(reader, "n1"), containers(reader, "n2")) == running
            assert containers(reader, "n2", "shop_db") == database
            reader.type("metalswarm status --stack production")
            assert backups <= snapshots(reader)
            listed = reader.type("metalswarm volume snapshots shop_data --stack production")
            assert any(name[:8] in listed for name in backups), listed


@contextmanager
def writing_rows(address: str) -> Iterator[None]:
    """Insert rows during the block, without retries. Each must succeed, and be there afterwards."""
    query(address, "CREATE TABLE orders (id int)")
    written, errors, done = [], [], threading.Event()

    def write() -> None:
        for number in count():
            if done.wait(0.5) or number > 20_000:
                return
            try:
                query(address, f"INSERT INTO orders VALUES ({number})")
                written.append(str(number))
            except OSError as error:
                errors.append(error)

    client = threading.Thread(target=write)
    client.start()
    try:
        yield
    finally:
        done.set()
        client.join()
    assert errors == []
    assert len(written) > 100
    assert query(address, "SELECT id FROM orders ORDER BY id") == written


def snapshots(reader: Reader) -> set[str]:
    names = set(ssh(reader.lab, "n1", f"ls {_REPOSITORY}/snapshots").split())
    assert names
    return names


def containers(reader: Reader, host: str, name: str = "shop") -> str:
    listed = ssh(reader.lab, host, f"docker ps --quiet --filter name={name}")
    assert listed
    return listed


def versions(reader: Reader, host: str) -> list[str]:
    return httpx.get(f"http://{reader.address(host)}:{WEB_PORT}/versions", trust_env=False).text.split()


def answers(address: str) -> bool:
    try:
        return query(address, "SELECT 1") == ["1"]
    except OSError:
        return False


def build_production(reader: Reader) -> None:
    login = {"BMC user": reader.lab.bmc_login.user, "BMC password:": reader.lab.bmc_login.password}
    first = reader.lab.spec.machine("n1")
    # The guide begins with a project.
    reader.terminal.type(f"metalswarm init n1={first.address},bmc={first.bmc} --cluster blue --setup", login)
    reader.type(". ./.envrc")
    for _ in reader.follow("Share the inventory and the settings"):
        pass
    wait_for("the database answers", lambda: answers(reader.address("n2")))


def create_staging(reader: Reader) -> None:
    for line, _ in reader.follow("Create staging"):
        if line.endswith("--new-seed"):
            refusal = reader.refused("pulumi up --stack staging --yes --skip-preview")
            assert "--new-seed" in advice_of(refusal), refusal
            assert not reader.lab.host("n4").power_is_on()
    assert "prod" in reader.refused("metalswarm context blue --stack staging --name prod")
    wait_for("staging's database answers", lambda: answers(reader.address("n4")))
    assert query(reader.address("n4"), "SELECT count(*) FROM pg_tables WHERE tablename = 'orders'") == ["0"]


def assert_staging_opens_only_itself(reader: Reader) -> None:
    """Try each credential on both clusters, so that a wrong call cannot pass for a refusal."""
    reader.type("docker context inspect prod staging >../contexts.json")
    contexts = json.loads((reader.folder.parent / "contexts.json").read_text())
    trusted, keys = (Path(context["Storage"]["TLSPath"], "docker") for context in contexts)
    client = f"curl --silent --show-error --fail --noproxy '*' --cert {keys}/cert.pem --key {keys}/key.pem"
    reader.type(f"{client} --cacert {keys}/ca.pem https://{reader.address('n4')}:2475/_ping")
    # The reason is in Docker's log. The client can lose it, because the connection is reset.
    count = "journalctl --unit docker | grep -c 'certificate signed by unknown authority' || true"
    before = ssh(reader.lab, "n1", count)
    reader.refused(f"{client} --cacert {trusted}/ca.pem https://{reader.address('n1')}:2475/_ping")
    wait_for("Docker has refused the certificate", lambda: ssh(reader.lab, "n1", count) != before)

    (token,) = re.findall(r'"agent": "([^"]+)"', ssh(reader.lab, "n4", "cat /etc/consul.d/*.json"))
    ask = f"curl -s --cacert /etc/consul.d/tls/ca.pem -H 'X-Consul-Token: {token}' https://localhost:8501/v1/acl/token/self"
    assert "AccessorID" in ssh(reader.lab, "n4", ask)
    assert "ACL not found" in ssh(reader.lab, "n1", ask)

    def restic(stack: str) -> str:
        reader.type(f"pulumi config get metalswarm:seed --stack {stack} >../seed")
        password = repository_password(base64.b64decode((reader.folder.parent / "seed").read_text()), "blue")
        command = f"RESTIC_PASSWORD={shlex.quote(password)} restic --no-lock --no-cache --repo {_REPOSITORY} cat config"
        return ssh(reader.lab, "n1", f"{command} 2>&1 || true")

    assert "chunker_polynomial" in restic("prod")
    assert "wrong password" in restic("staging")


def take_change_to_production(reader: Reader) -> None:
    for line, _ in reader.follow("Take a change to production"):
        if line == "pulumi up --stack prod":
            assert (versions(reader, "n4"), versions(reader, "n1")) == (["1.4", "1.5"], ["1.4"])
    assert versions(reader, "n3") == ["1.4", "1.5"]


def move_server(reader: Reader) -> None:
    for line, output in reader.follow("Move a server"):
        if "volume purge" in line:
            assert re.search(r"n3: .*stay on its disk: shop_pages", output), output
            assert "metalswarm volume purge" in output
            with edited(reader, "staging") as fleet:
                fleet["pools"]["workers"] = {"cluster": "blue", "hosts": ["n3"]}
            refusal = reader.refused("pulumi up --stack staging --yes --skip-preview")
            assert "it has volumes of the stack servers/prod" in refusal, refusal
            assert "n3" not in ssh(reader.lab, "n4", "docker node ls")
    wait_for("staging's service runs on n3", lambda: ssh(reader.lab, "n3", "pgrep -x httpd || :") != "")
    assert versions(reader, "n3") == ["1.5"]


@contextmanager
def edited(reader: Reader, stack: str) -> Iterator[dict]:
    file = reader.folder / f"Pulumi.{stack}.yaml"
    content = yaml.safe_load(file.read_text())
    yield content["config"][FLEET_KEY]
    file.write_text(yaml.safe_dump(content))


def import_older_state(reader: Reader) -> None:
    """This state has the former version, and n3 as a member of production."""
    in_staging = containers(reader, "n3")
    reader.type("pulumi stack import --stack prod --file ../state.json")
    # Its preview repeats the changes since the export, which the update finds done.
    reader.terminal.type("pulumi up --stack prod --refresh", YES, seconds=900)
    assert containers(reader, "n3") == in_staging
    reader.type("metalswarm status --stack staging")


def force_replacements(reader: Reader) -> None:
    state = json.loads((reader.folder.parent / "state.json").read_text())
    urns = {entry["urn"].rpartition("metalswarm:")[2]: entry["urn"] for entry in state["deployment"]["resources"]}
    for name in ("DockerEngine::n1", "HostReady::n2", "Power::n2", "SwarmNode::n1"):
        refusal = reader.refused(f"pulumi up --stack prod --yes --skip-preview --replace '{urns[name]}'")
        assert "cannot be replaced by force" in refusal, refusal
    reader.type("pulumi stack select staging")  # the advice must name production
    reader.type(f"pulumi state taint --stack prod --yes '{urns['DockerStacks::blue']}'")
    (untaint,), (repair,) = parts_of(advice_of(reader.refused("pulumi up --stack prod --yes")))
    reader.type(f"{untaint} --yes")
    reader.type(repair)


def rename_production(reader: Reader) -> None:
    reader.type("pulumi stack rename production --stack prod")
    reader.first_names["production"] = "prod"
    ((_, setting, _),) = parts_of(advice_of(reader.refused("pulumi up --stack production --yes")))
    with edited(reader, "production") as fleet:
        fleet |= yaml.safe_load(setting)
    reader.type("pulumi up --stack production")
    reader.type("pulumi preview --stack production --refresh --expect-no-changes")
    reader.type("metalswarm validate")
