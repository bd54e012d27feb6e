"""Two emulated servers with mirrored disks, an LACP bond, a VLAN and Secure Boot. The tests build on each other."""

import json
import re
import shutil
import subprocess
import urllib.request
from ipaddress import ip_address, ip_network

import pytest
import yaml

from lab.bmc.client import PowerAct
from lab.machine.cloud_image import DEVICE_SECONDS
from lab.machine.traits import Trait, add_trait
from lab.mirror import ensure_packages, index_repository
from lab.process import put_link
from metalswarm.wait import Run
from tests.lab.advice import STATUS, Person
from tests.lab.floating import add_floating, holders, no_failed_request, request
from tests.lab.labs import small_lab
from tests.lab.running_up import RunningUp, unlock
from tests.lab.stack import fleet_document
from tests.lab.test_netboot import boot_order, booting_stack
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.lengthy, pytest.mark.alone, pytest.mark.emulated]
COVERS = (
    "lab/machine",
    "lab/switch.py",
    "metalswarm/host",
    "metalswarm/netboot",
    "metalswarm/swarm/network/ingress.py",
)

HOSTS = ("n1", "n2")
SHOP = """
services:
  web:
    image: busybox:1.37
    command: httpd -f -p 80 -h /www
    ports: ["8088:80"]
    networks: [private]
    volumes: ["pages:/www"]
    stop_grace_period: 1s
    deploy: {mode: global}
networks:
  private: {driver_opts: {encrypted: ""}}
volumes:
  pages: {driver_opts: {type: nfs, o: "addr=%s,nfsvers=4,soft", device: ":/"}}
"""
NFS_SERVER = [
    "mkdir -p /srv/pages; echo hello >/srv/pages/index.html",
    "export DEBIAN_FRONTEND=noninteractive; apt-get -qq update",
    "apt-get -qq -y --no-install-recommends install nfs-kernel-server",
    "echo '/srv/pages *(ro,fsid=0,no_subtree_check)' >/etc/exports; exportfs -r",
]


def settings(stack):
    spec, lab = stack.lab.spec, fleet_document(stack.lab)
    more = ensure_packages(spec.cache, spec.system, Run(), more=("nfs-kernel-server", "grub-cloud-amd64"))
    put_link(spec.directory / "mirror/www/more", more)
    sources = "".join(f"deb [trusted=yes] {spec.mirror_url}/{name} ./\n" for name in (spec.system, "more"))
    (stack.project.folder / "mirror.yaml").write_text(yaml.safe_dump({"apt": {"sources_list": sources}}))
    (stack.project.folder / "shop.yml").write_text(SHOP % stack.address("n1"))
    pool = {
        "cluster": "blue",
        "hosts": [*HOSTS],
        "generation": 1,
        "system": "ours",
        "user_data": "mirror.yaml",
        "storage": {"system": {"count": 2, "size": {"at_most": "1TB"}}, "docker": {"kind": "nvme"}},
        "network": {
            "nics": {"count": 2, "speed": "25Gb/s", "name": "eno*"},
            "bond": "lacp",
            "mtu": 9000,
            "vlans": {"swarm": {"id": 20, "subnet": "10.77.20.0/24"}},
        },
    }
    swarm = {"address_pool": "172.30.0.0/16", "interface": "swarm", "mtu": 9000}
    return stack.fleet | {
        "deadlines": {
            "shutdown": 30,
            "boot": "25m",
            "ssh": "8m",
            "packages": "25m",
            "ready": "10m",
            "network": 180,
            "evict": 10,
        },
        "ready": {"clock_skew": 30},
        "docker": lab["docker"],
        "consul": lab["consul"],
        "clusters": {"blue": {"managers": ["n1"], "swarm": swarm, "stacks": {"shop": "shop.yml"}}},
        "pools": {"web": pool},
        "hosts": {"n1": {"hooks": {"nfs": {"after": "ready", "run": NFS_SERVER, "deadline": "20m"}}}},
    }


@pytest.fixture(scope="module")
def stack(pulumi_bin):
    with small_lab(hosts=2, bios=1, uefi=1, redundant=True) as lab, booting_stack(pulumi_bin, lab) as stack:
        stack.fleet = settings(stack)
        for trait in (Trait.LARGE_SECTORS, Trait.BARE_CPU):
            add_trait(lab.spec.machine("n2"), trait)
        yield stack


def page(stack, host):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        return opener.open(f"http://{stack.address(host)}:8088/", timeout=10).read()
    except OSError:
        return b""


def serves(stack):
    for host in HOSTS:
        wait_for(
            f"the service answers through {host}",
            lambda host=host: page(stack, host) == b"hello\n",
            seconds=180,
            interval=1,
        )


def both_disks_boot_first(stack):
    order, entries = boot_order(stack, "n2"), stack.ssh("n2", "efibootmgr --verbose | grep Metalswarm")
    assert [title for title in order if "Metalswarm" in title] == order[:2]
    assert [uuid in entries for uuid in stack.ssh("n2", "lsblk -dno PARTUUID /dev/sd?2").split()] == [True, True]


def test_one_update_makes_a_swarm_of_servers_that_are_off(stack):
    said = stack.up(timeout=3000).expect().output
    assert "on a mirror of 2 disks of at most 1 TB, with Docker's data on 1 nvme disk" in "".join(stack.said)
    assert "changing its network" not in said, "the installation has configured it"
    serves(stack)
    secure_boot = "tail -c 1 /sys/firmware/efi/efivars/SecureBoot-* | od -An -tu1"
    assert stack.ssh("n2", secure_boot) == "1"
    assert stack.ssh("n2", "blockdev --getss /dev/sda /dev/sdb").split() == ["4096", "4096"]
    assert "ok installed" in stack.ssh("n2", "dpkg --status amd64-microcode")
    both_disks_boot_first(stack)
    for host in HOSTS:
        root, data = stack.ssh(host, "findmnt -no SOURCE /; findmnt -no SOURCE /var/lib/docker").split()
        assert (root[:7], data) == ("/dev/md", "/dev/nvme0n1p1")
        assert "Number of ports: 2" in stack.ssh(host, "cat /proc/net/bonding/bond0")
    assert set(stack.up().expect().changes) == {"same"}


def test_overlays_have_the_mtu_and_one_is_encrypted(stack):
    assert "mtu 8950" in stack.ssh("n2", "nsenter --net=/run/docker/netns/ingress_sbox ip link show eth0")
    inside = "docker exec $(docker ps -q --filter name=shop_web)"
    addresses = stack.ssh("n2", f"{inside} ip -o -4 address")
    subnet = json.loads(stack.ssh("n1", "docker network inspect shop_private"))[0]["IPAM"]["Config"][0]["Subnet"]
    (other,) = [one for one in re.findall(r"inet ([\d.]+)", addresses) if ip_address(one) in ip_network(subnet)]
    stack.ssh("n1", f"{inside} ping -c 3 -s 8800 {other}")
    counters = stack.ssh("n1", "ip -s xfrm state | awk '/\\(packets\\)$/ {print $2 + 0}' | sort -n | tail -n 1")
    assert int(counters) >= 3
    doctor = stack.metalswarm("doctor", "--json", "--stack", "dev", timeout=300)
    assert json.loads(doctor.stdout)
    assert "overlay" not in doctor.stdout


def test_a_floating_address_on_the_bond_is_handed_over_with_its_ingress_connections(stack):
    # With a pool for each host, a drain changes only the holder's node. More would overload the emulated CPUs.
    web = stack.fleet["pools"]["web"]
    stack.fleet["pools"] = {host: web | {"hosts": [host]} for host in HOSTS}
    address = add_floating(stack, pools=[*HOSTS])
    stack.up(timeout=1800).expect()
    serves(stack)
    (holder,) = holders(stack, *HOSTS)
    assert " bond0 " in stack.ssh(holder, f"ip -o address show to {address}")
    # httpd drops its requests when it stops, so its task on the holder ends first.
    stack.ssh("n1", f"docker node update --availability drain {holder}")
    wait_for("its task has ended", lambda: not stack.ssh(holder, "docker ps -q"), seconds=180, interval=2)
    stack.fleet["pools"][holder]["availability"] = "drain"
    with no_failed_request(address, 8088, every=1):
        assert f"handed {address} over" in stack.up(timeout=1800).expect().output
    assert holders(stack, *HOSTS) == [*{*HOSTS} - {holder}]
    assert not request(address, 8088)
    stack.fleet["pools"] = {"web": web}


def test_a_floating_address_on_the_vlan_serves_an_ingress_port(stack):
    address = "10.77.20.100"
    stack.fleet["clusters"]["blue"]["floating"] = {"address": address, "pools": ["web"]}
    stack.up(timeout=1800).expect()
    serves(stack)
    (holder,) = holders(stack, *HOSTS)
    (other,) = {*HOSTS} - {holder}
    assert " swarm " in stack.ssh(holder, f"ip -o address show to {address}")
    assert stack.ssh(other, f"curl -sS -m 60 http://{address}:8088/") == "hello"
    del stack.fleet["clusters"]["blue"]["floating"]
    stack.up(timeout=1800).expect()


def test_the_service_survives_a_pulled_disk_and_cable_and_status_repairs_the_mirror(stack):
    n2, person = stack.lab.host("n2"), Person(stack)
    n2.pull("disk-1")
    n2.pull("cable-1")
    serves(stack)
    stack.ssh("n2", "touch /root/written; sync")
    said = person.run(STATUS).stdout
    assert "(/) has 1 of 2 disks" in said
    assert "bond0 has no link on" in said
    assert "has 1 of 2 disks" in report(stack)
    n2.insert("cable-1")
    n2.pull("cable-2")
    serves(stack)
    n2.insert("cable-2")
    n2.insert("disk-1", new=True)
    wait_for("the new disk is there", lambda: stack.ssh("n2", "ls -d /sys/block/sd?").count("sd") == 2, interval=1)
    (advice,) = person.cure(STATUS, steps=1)
    assert "metalswarm-disks rebuild" in advice
    both_disks_boot_first(stack)


def report(stack):
    stack.metalswarm("report", "--output", "report.html", "--stack", "dev", timeout=300)
    return (stack.project.folder / "report.html").read_text()


def test_a_network_change_rolls_through_the_pool(stack):
    stack.fleet["pools"]["web"]["network"]["vlans"]["backup"] = {"id": 30, "subnet": "10.77.30.0/24"}
    stack.up(timeout=1800).expect()
    for host in HOSTS:
        assert "backup" in stack.ssh(host, "cat /etc/netplan/*.yaml")
    stack.ssh("n1", "ping -M do -s 8972 -c 1 -w 20 10.77.30.12")
    serves(stack)


def test_a_change_that_cuts_a_host_off_is_rolled_back_and_stops_the_rollout(stack):
    vlan = stack.fleet["pools"]["web"]["network"]["vlans"]["swarm"]
    vlan["id"] = 21
    outcome = stack.up(timeout=1800)
    assert not outcome.ok
    assert "the host has rolled it back" in outcome.output
    assert "packets of 9000 bytes do not reach" in outcome.output
    assert outcome.output.count("changing its network") == 1
    for host in HOSTS:
        assert " id 20 " in stack.ssh(host, "ip -d link show swarm")

    running = RunningUp(stack)
    running.until("changing its network", seconds=600)
    wait_for(
        "a host has the change", lambda: any(" id 21 " in shown(stack, one) for one in HOSTS), seconds=100, interval=1
    )
    running.kill()
    unlock(stack)
    wait_for("it rolls back", lambda: all(" id 20 " in shown(stack, one) for one in HOSTS), seconds=360, interval=2)
    vlan["id"] = 20
    stack.up(timeout=1800).expect()
    serves(stack)


def shown(stack, host):
    return stack.ssh(host, "ip -d link show swarm", check=False)


def offer_updates(stack):
    """Offer later versions of GRUB's packages."""
    folder = stack.lab.spec.directory / "mirror/www/updates"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name in ("grub-cloud-amd64", "shim-signed"):
        package = next((folder.parent / "more").glob(f"{name}_*.deb"))
        subprocess.run(["dpkg-deb", "--raw-extract", package, folder / name], check=True)
        subprocess.run(["sed", "-i", "s/^Version: .*/&+1/", folder / name / "DEBIAN/control"], check=True)
        subprocess.run(["dpkg-deb", "--build", folder / name], check=True, capture_output=True)
    index_repository(folder)
    for host in HOSTS:
        line = f"deb [trusted=yes] {stack.lab.spec.mirror_url}/updates ./"
        stack.ssh(host, f"echo '{line}' >/etc/apt/sources.list.d/updates.list")


def test_each_server_boots_from_either_disk_after_updates_and_docker_needs_its_disk(stack):
    offer_updates(stack)
    # The scripts of the kernel's package write the initial file system and GRUB's menu, as in its update.
    kernel = {"after": "ready", "run": "dpkg-reconfigure linux-image-$(uname -r)", "deadline": "20m"}
    stack.fleet["pools"]["web"] |= {"upgrade": "first", "hooks": {"kernel": kernel}}
    stack.up(timeout=3000).expect()
    for host in HOSTS:
        assert "+1" in stack.ssh(host, "grep shim-signed /boot/grub/metalswarm-versions; sync")
        stack.ssh(host, "mdadm --wait /dev/md?*; sync", check=False)
    for pulled in ("disk-1", "disk-2"):
        for host in map(stack.lab.host, HOSTS):
            host.kill()
            host.insert("disk-1")
            host.pull(pulled)
        if pulled == "disk-2":
            stack.lab.host("n2").pull("data")
        for host in map(stack.lab.host, HOSTS):
            host.power(PowerAct.ON)
        for host in HOSTS:
            stack.lab.host(host).wait_for_ssh(seconds=900)
            assert "[2/1]" in stack.ssh(host, "cat /proc/mdstat")
    wait_for(
        "systemd gives up Docker's disk",
        lambda: "No jobs" in stack.ssh("n2", "systemctl list-jobs"),
        seconds=DEVICE_SECONDS + 300,
        interval=5,
    )
    assert stack.ssh("n2", "systemctl is-active docker", check=False) == "inactive"
    assert stack.ssh("n2", "ls -A /var/lib/docker") == ""
