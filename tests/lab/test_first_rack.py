"""The steps of the installation guide, without internet: from a BMC's address to a swarm on an emulated machine."""

import socket
from pathlib import Path

import pytest
import yaml

from lab.mirror import CONSUL_VERSION
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.test_netboot import booting_stack

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.emulated]
COVERS = (
    "docs/bare-metal",
    "lab/machine",
    "metalswarm/commands/discover",
    "metalswarm/netboot",
    "metalswarm/settings",
)

INVENTORY = "inventory/prod.yaml"


def test_a_server_that_is_off_becomes_a_swarm_without_ipmi(pulumi_bin: Path) -> None:
    with (
        small_lab(hosts=1, uefi=1, redfish_port=6443) as lab,
        booting_stack(pulumi_bin, lab) as stack,
        socket.socket(type=socket.SOCK_DGRAM) as deaf,
    ):
        spec = lab.spec
        # With IPMI over LAN switched off, a BMC drops these packets, but still answers its own machine.
        deaf.bind((str(spec.machine("n1").bmc), 0))
        inventory = stack.project.folder / INVENTORY
        lab_ports = ("--port", str(deaf.getsockname()[1]), "--redfish-port", str(spec.redfish_port))
        found = (str(spec.machine("n1").bmc), "--credentials", "default", "--hosts", str(spec.subnet), *lab_ports)
        done = stack.metalswarm("discover", *found, "--trust-shown", "--write", INVENTORY)
        assert done.returncode == 0, done.stderr
        ((_, server),) = yaml.safe_load(inventory.read_text())["hosts"].items()
        assert server["address"] == str(spec.machine("n1").address)
        assert server["bmc"]["protocol"] == "redfish"
        inventory.write_text(yaml.safe_dump({"defaults": {"blank": True}, "hosts": {"n1": server}}))
        done = stack.metalswarm("init", "--stack", "prod", "--inventory", INVENTORY, "--cluster", "blue")
        assert done.returncode == 0, done.stderr

        # The settings move to the lab's stack. In two stack files, the server would be claimed twice.
        prod = stack.project.folder / "Pulumi.prod.yaml"
        written = yaml.safe_load(prod.read_text())
        prod.unlink()
        settings = written["config"]["metalswarm:fleet"]
        settings |= {key: stack.fleet[key] for key in ("boot", "systems")}
        settings["deadlines"] = {**stack.fleet["deadlines"], "evict": 10}
        consul = f"{spec.mirror_url}/consul/{CONSUL_VERSION}/consul"
        settings["consul"] |= {
            "version": CONSUL_VERSION,
            "url": consul,
            "sha256": Path(f"{served(stack, consul)}.sha256").read_text().split()[0],
        }
        packages = {"apt": {"sources_list": f"deb [trusted=yes] {spec.mirror_url}/{spec.system} ./\n"}}
        (stack.project.folder / "mirror.yaml").write_text(yaml.safe_dump(packages))
        install = {"generation": 1, "system": "ours", "disk": {"size": {"at_least": "1GB"}}, "user_data": "mirror.yaml"}
        settings["pools"]["managers"] |= install
        stack.fleet = settings
        try:
            said = stack.preview().expect().output
            assert "n1: WILL BE INSTALLED with ours on the disk of at least 1 GB; all data there is lost" in said
            stack.up(timeout=1500).expect()
            ((name, node),) = stack.swarm_nodes().items()
            assert (name, node["role"], node["state"]) == ("n1", "manager", "ready")
            done = stack.metalswarm("status", "--stack", "dev")
            assert done.returncode == 0, done.stdout + done.stderr
        finally:
            lab.host("n1").kill()  # a host that is off is released at once
            destroyed = stack.destroy()
        destroyed.expect()  # not after an interruption, which leaves the stack locked


def served(stack: LabStack, url: str) -> Path:
    """Return the file that the lab's mirror serves at a URL."""
    return stack.lab.spec.directory / "mirror/www" / url.removeprefix(f"{stack.lab.spec.mirror_url}/")
