"""What a manager gets to run Docker's own command."""

import json
import subprocess
from pathlib import Path

import pytest

from metalswarm.compose.deployment import Deployment
from metalswarm.deployment.command import _RUN, client_settings, framed, versioned_document
from metalswarm.deployment.drift import describe_drift, digest_services
from metalswarm.deployment.images import needed_registries, resolve_rule
from metalswarm.docker.image import full_name
from metalswarm.model.service import Service

SEED = b"s" * 32


def run(files: dict[str, bytes], *command: str) -> subprocess.CompletedProcess[bytes]:
    line = ["sh", "-euc", _RUN.text, "sh", "project", *command]
    return subprocess.run(line, input=framed(files), capture_output=True, timeout=20, check=False)


@pytest.mark.parametrize("end", ["exit 0", "exit 3", "kill $PPID; sleep 0.1"])
def test_files_are_private_and_gone_at_any_end(end: str) -> None:
    files = {"environment": b"WORD='it'\\''s'\n", "project/a b.yml": b"first\n\nlast", "secret": b""}
    done = run(files, "sh", "-c", f'stat -c %a ..; cat "a b.yml"; echo; echo "$WORD $DOCKER_CONFIG"; {end}')
    folder, mode, *rest = done.stdout.decode().splitlines()
    assert (mode, rest) == ("700", ["first", "", "last", f"it's {folder}/client"])
    assert folder.startswith("/dev/shm/")
    assert not Path(folder).exists()
    assert (done.returncode == 0) is (end == "exit 0")


def test_a_lost_connection_deploys_nothing() -> None:
    cut = framed({"environment": b"", "project/stack.json": b"x" * 100})[:-50]
    done = subprocess.run(
        ["sh", "-euc", _RUN.text, "sh", "project", "echo", "ran"], input=cut, capture_output=True, check=False
    )
    assert done.returncode == 97
    assert b"ran" not in done.stdout


def test_old_commands_need_a_version_and_new_ones_know_more_keys_without_it() -> None:
    document = {"version": "3.13", "services": {}}
    assert versioned_document(document, "20.10.24+dfsg1")["version"] == "3.9"
    assert versioned_document(document, "26.1.5") == {"services": {}}


def test_logins_have_the_names_that_docker_looks_for() -> None:
    logins = {"docker.io": ("ops", "one"), "registry.example.net:5000": ("ops", "a:b")}
    assert json.loads(client_settings(logins))["auths"] == {
        "https://index.docker.io/v1/": {"auth": "b3BzOm9uZQ=="},
        "registry.example.net:5000": {"auth": "b3BzOmE6Yg=="},
    }


@pytest.mark.parametrize(
    ("image", "whole"),
    [
        ("nginx", "docker.io/library/nginx:latest"),
        ("shop/web:2", "docker.io/shop/web:2"),
        ("localhost:5000/web", "localhost:5000/web:latest"),
        ("example.net/web@sha256:ab", "example.net/web@sha256:ab"),
    ],
)
def test_names_of_images(image: str, whole: str) -> None:
    assert full_name(image) == whole


def test_registries_are_asked_only_for_images_that_the_hosts_did_not_get_from_us() -> None:
    services = {"web": {"image": "shop:2"}, "db": {"image": "example.net/db:1"}}
    stack = Deployment("shop", {"services": services}, {})
    assert resolve_rule(stack, ["shop:2"]) == "never"
    assert resolve_rule(stack, ["shop:1", "db"]) == "changed"
    assert needed_registries(stack, ["other.net", "example.net"]) == ["example.net"]


def service(name: str, **template: object) -> Service:
    labels = {"com.docker.stack.namespace": name.partition("_")[0]}
    return Service(name, {"Name": name, "Labels": labels, "TaskTemplate": template})


def test_services_that_were_changed_by_hand_are_drift_and_a_rebalance_is_none() -> None:
    deployed = [service("shop_web", Image="a"), service("shop_db"), service("shop_new"), service("other_web")]
    now = [service("shop_web", Image="a", ForceUpdate=3, Placement={}), service("shop_db", Image="b")]
    before, after = (digest_services(services, ["shop"], SEED) for services in (deployed, now))
    assert list(before) == ["shop_web", "shop_db", "shop_new"]
    assert list(describe_drift(before, after)) == [
        "service shop_new was removed by hand; the next `pulumi up` restores it",
        "service shop_db was changed by hand; the next `pulumi up` restores it",
    ]
    assert before != digest_services(deployed, ["shop"], b"other")
