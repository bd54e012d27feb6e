"""Ingress ports with the newest Docker Engine, on a host with its own kernel."""

from pathlib import Path

import pytest

from lab.modern import install_newest_engine
from tests.lab.floating import no_failed_request
from tests.lab.labs import small_lab
from tests.lab.quick_start import add_site, assert_served, first_stack, running_tasks, write_site
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full, pytest.mark.emulated, pytest.mark.modern_hosts]
COVERS = ("lab/modern.py", "metalswarm/deployment/ingress.py", "metalswarm/swarm/network", "tools/go/dockerd")

_REPAIR = "to open its published ports"
_GET_OVER_IPV6 = r"""bash -c 'exec 3<>/dev/tcp/::1/80; printf "GET / HTTP/1.0\r\n\r\n" >&3; cat <&3'"""


def test_releases_keep_their_ports_open(pulumi_bin: Path, tmp_path: Path) -> None:
    with small_lab(hosts=1, own_kernel=True) as lab:
        install_newest_engine(lab.spec)
        stack = first_stack(lab, tmp_path / "project", pulumi_bin)
        services = add_site(stack)
        # No connection can judge the other two ports, because the task does not listen there.
        services["web"]["ports"] += ["82:82", "5300:53/udp"]
        services["web"]["healthcheck"] = {"test": "wget -qO- 127.0.0.1", "interval": "5s", "timeout": "30s"}
        write_site(stack, services)
        update_without_repair(stack)
        major, minor, _ = stack.docker("/version", port=2376)["Version"].split(".")
        assert (int(major), int(minor)) >= (29, 8)
        assert_served(stack, 80)

        first = running_tasks(stack)
        assert stack.ssh("n1", _GET_OVER_IPV6).split()[-1] in first
        services["web"] |= {"environment": {"RELEASE": "2"}, "deploy": {"update_config": {"order": "start-first"}}}
        write_site(stack, services)
        with no_failed_request(stack.address("n1"), 80, "/", every=1):
            update_without_repair(stack)
        second = running_tasks(stack)
        assert not first & second
        assert_served(stack, 80)
        assert_green(stack)

        update_without_repair(stack, "--refresh", "--expect-no-changes")
        assert running_tasks(stack) == second

        services["web"]["ports"].append("81:80")
        write_site(stack, services)
        stack.up().expect()
        assert_served(stack, 80, 81)
        assert_green(stack)


def update_without_repair(stack: LabStack, *options: str) -> None:
    done = stack.up(*options)
    done.expect()
    assert _REPAIR not in done.output
    assert "service site_web: " not in "\n".join(line for line in done.output.splitlines() if "warning" in line)


def assert_green(stack: LabStack) -> None:
    done = stack.metalswarm("status", "--stack", "dev", timeout=300)
    said = done.stdout + done.stderr
    assert done.returncode == 0, said
    assert "service site_web in blue" not in said, said
