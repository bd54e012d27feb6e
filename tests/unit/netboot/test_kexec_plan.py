"""Installations over SSH: which system may be erased, which network the new one gets, and what is refused before."""

import json
from dataclasses import replace

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.netboot.kexec.network import ram_link
from metalswarm.netboot.kexec.plan import Answering, Known, Step, choose_step, fit_task
from metalswarm.netboot.seed import user_data
from metalswarm.netboot.server.fit import refuse_image
from metalswarm.netboot.server.image import DiskImage, Release
from metalswarm.netboot.server.rehearsal import Rehearsal, rehearse
from metalswarm.netboot.server.task_archive import RamLink
from metalswarm.netboot.task import InstallTask
from metalswarm.settings.access import Access
from metalswarm.settings.codec import encode
from metalswarm.settings.sections.installation import System
from metalswarm.settings.sections.layout import Bond, NetworkSpec, Route, StorageSpec
from metalswarm.settings.sections.requirements import Amount, DiskKind, DiskSpec, NicSpec
from tests.unit.netboot.surveys import ADDRESS, CLIENT, GATEWAY, HARDWARE, MAC, OWN, SECOND, bonded, link, survey

TASK = InstallTask("n1-1", "n1", system=System("https://files/a.qcow2", "sha256:0"))
NETWORK = NetworkSpec(1500, f"{ADDRESS}/32", GATEWAY, ("192.0.2.53",))
RAM = Answering("ram", is_ram=True, is_ours=True)
WRITING = Known(ram_key="ram", has_begun=True)
WRITTEN = replace(WRITING, installed_key="new")


@pytest.mark.parametrize(
    ("found", "known", "step"),
    [
        (Answering("old", is_ours=True), Known(["old"]), Step.START),
        (Answering("rescue"), Known(["old"], given_up=True), Step.START),
        (Answering("rescue"), replace(WRITING, given_up=True), Step.START),
        (Answering("rescue"), replace(WRITTEN, given_up=True, is_outdated=True), Step.START),
        (RAM, WRITING, Step.RESUME),
        (RAM, Known(ram_key="ram"), Step.REPEAT),
        (RAM, Known(given_up=True), Step.REPEAT),
        (Answering("new"), replace(WRITTEN, given_up=True), Step.NOTHING),
        (Answering("new", is_ours=True, is_wanted=True), Known(given_up=True), Step.NOTHING),
    ],
)
def test_an_installation_continues_from_the_system_that_answers(found, known, step):
    assert choose_step("n1", found, known) is step


@pytest.mark.parametrize(
    ("found", "known", "why"),
    [
        (Answering("rescue"), Known(), "without our ownership marker"),
        (Answering("rescue"), WRITING, "without our ownership marker"),
        (Answering("rescue"), WRITTEN, "is installed already"),
        (Answering("rescue"), replace(WRITTEN, given_up=True), "is installed already"),
        (Answering("other", is_ours=True), Known(["old"]), "another SSH host key"),
        (RAM, Known(), "another boot host has begun"),
        (Answering("other", claimed_as="n2 of the stack a/b"), Known(given_up=True), "is n2 of the stack a/b"),
    ],
)
def test_an_unknown_system_is_not_erased(found, known, why):
    with pytest.raises(PlanRefused, match=why):
        choose_step("n1", found, known)


def network_of(running) -> dict:
    return json.loads(fit_task(TASK, running, ADDRESS, has_own_network=False).network_config)


def test_the_new_system_gets_the_lasting_addresses_and_a_gateway_outside_their_network():
    own6 = {"family": "inet6", "local": "2001:db8::2", "prefixlen": 64, "scope": "global"}
    passing = (OWN | {"local": "203.0.113.99", "label": "floating"}, own6 | {"local": "2001:db8::9", "dynamic": True})
    routes = (
        {"dst": "default", "gateway": "fe80::1", "dev": "eno1", "metric": 1024},
        {"dst": "2001:db8::/64", "dev": "eno1", "protocol": "kernel"},
    )
    docker = link("docker0", OWN | {"local": "172.17.0.1"}, kind="bridge")
    ((name, card),) = network_of(survey(link("eno1", OWN, own6, *passing), docker, routes=routes))["ethernets"].items()
    assert (name, card["match"]) == ("eno1", {"macaddress": MAC})
    assert card["addresses"] == [f"{ADDRESS}/32", "2001:db8::2/64"]
    assert card["nameservers"] == {"addresses": ["192.0.2.53"]}
    assert card["routes"] == [
        {"to": "0.0.0.0/0", "via": GATEWAY, "on-link": True},
        {"to": "::/0", "via": "fe80::1", "on-link": True, "metric": 1024},
    ]


def test_an_image_without_netplan_gets_only_a_plain_network():
    plain = survey(link("eno1", OWN, OWN | {"local": "198.51.100.2", "prefixlen": 24}))
    refuse_image(DiskImage(1, 1, True, True, True), fit_task(TASK, plain, ADDRESS, has_own_network=False))
    with pytest.raises(ValueError, match="needs an image with netplan"):
        refuse_image(DiskImage(1, 1, True, True, True), fit_task(TASK, survey(), ADDRESS, has_own_network=False))


def test_a_user_with_the_name_of_a_group_can_be_created():
    assert "primary_group: admin" in user_data(Access("n1", ADDRESS, user="admin"), "key", "")


def test_bonds_and_vlans_are_carried_over():
    single = RamLink((SECOND,), f"{ADDRESS}/32", GATEWAY, vlan=7, mtu=1500)
    assert ram_link(survey(*bonded("active-backup"))) == single
    assert ram_link(survey(*bonded("802.3ad"))) == replace(single, lacp=True, members=(MAC,))
    document = network_of(survey(*bonded("802.3ad")))
    assert (document["vlans"]["v7"]["link"], document["bonds"]["bond0"]["interfaces"]) == ("bond0", ["eno2", "eno1"])
    assert document["ethernets"]["eno2"]["match"] == {"macaddress": SECOND}


@pytest.mark.parametrize(
    ("running", "changes", "why"),
    [
        (survey(link("vmbr0", OWN, kind="bridge")), {}, r"SSH arrives at vmbr0 \(bridge\)"),
        (survey(wireless="eno1"), {}, r"\(wireless\)"),
        (survey(*bonded("balance-rr")), {}, "bonds with LACP"),
        (survey(reply='[{"dev": "eno2"}]'), {}, "leave through eno2"),
        (survey(cpu="aarch64"), {}, "its CPU is aarch64"),
        (survey(container="yes"), {}, "it is a container"),
        (survey(login=f"{CLIENT} 1 {ADDRESS} 2222"), {}, "its sshd has port 2222"),
        (survey(), {"macs": (SECOND,)}, "none of its `macs`"),
        (survey(), {"network": NetworkSpec(1500)}, f"lacks the address {ADDRESS}"),
        (survey(), {"network": replace(NETWORK, gateway="")}, "lacks a default route"),
        (survey(), {"network": replace(NETWORK, static_routes=(Route("192.0.2.0/24", "10.0.0.1"),))}, "the route to"),
        (survey(), {"network": replace(NETWORK, bond=Bond.LACP, mtu=9000)}, "untried bond .* raises the MTU"),
        (survey(dns="127.0.0.1"), {}, "lacks DNS servers"),
        (survey(link("eno1", OWN, permaddr=SECOND)), {}, "would use the card's own"),
        (survey(*bonded("802.3ad")), {"network": NETWORK}, "lacks VLAN 7 and lacks the LACP bond"),
    ],
)
def test_a_server_that_would_not_come_back_is_refused(running, changes, why):
    with pytest.raises(PlanRefused, match=why):
        fit_task(replace(TASK, **changes), running, ADDRESS, has_own_network=False)


@pytest.mark.parametrize(
    ("running", "changes"),
    [
        (survey(*bonded("802.3ad")), {"network": replace(NETWORK, vlan=7, bond=Bond.LACP)}),
        (survey(link("eno1", OWN | {"dynamic": True})), {"network": NetworkSpec(1500)}),
        (survey(login=f"{CLIENT} 1 {ADDRESS} 2222"), {"user_data": "content: Port 2222"}),
    ],
)
def test_settings_that_keep_the_way_in_are_accepted(running, changes):
    assert fit_task(replace(TASK, **changes), running, ADDRESS, has_own_network=False).macs == ram_link(running).macs


@pytest.fixture
def rehearsed(tmp_path):
    """Ask a boot host whose RAM system has Linux 7.0 and the driver igb."""
    image = DiskImage(2**30, 2**30, gpt=True, bios=True, uefi=True, netplan=True, root=1, kernel="6.12.1")
    facts = json.dumps(encode(replace(image, release=Release("debian"))))
    ram = {"release": "7.0.0", "size": str(2**28), "modules.alias": "alias pci:igb igb"}
    ram |= dict.fromkeys(("firmware", "modules.builtin", "modules.builtin.modinfo"), "")
    stored = dict.fromkeys(("disk.zst", "disk.zst.sha512", "layout.tar", "layout.tar.sha512"), "x")
    for folder, files in (("ram", ram), (f"images/{TASK.system.folder}", stored | {"image.json": facts})):
        (tmp_path / folder).mkdir(parents=True)
        for name, text in files.items():
            (tmp_path / folder / name).write_text(text)

    def ask(more: str = "", memory: int = 2**32, **changes: object) -> str:
        return rehearse(tmp_path, Rehearsal(replace(TASK, **changes), HARDWARE + more, (MAC,), memory), "")

    return ask


FAST = replace(NETWORK, nics=NicSpec(speed=Amount(at_least=1000), count=Amount(exactly=2)))


@pytest.mark.parametrize(
    ("case", "why"),
    [
        ({"disk": DiskSpec(kind=DiskKind.NVME)}, "0 disks fit"),
        ({"more": "driver=eno1|r8126|pci:new"}, "the RAM system has no driver"),
        ({"more": "driver=sda|ufshcd|pci:new"}, "(ufshcd)"),
        ({"more": "firmware=a.bin\nloaded=igb|a.bin"}, "the RAM system lacks firmware"),
        ({"memory": 2**29}, "need 768 MiB of memory, and this machine has 512 MiB"),
        ({"network": FAST}, "1 cards fit"),
        ({"more": "disk=sdb|20971520|1|", "storage": StorageSpec(DiskSpec(count=Amount(exactly=2)))}, "Linux 7.0.0"),
    ],
)
def test_the_refusals_of_the_ram_system_come_while_the_old_system_runs(rehearsed, case, why):
    script = rehearsed(**case)
    assert script.startswith(("fail ", "ask_again "))
    assert why in script


@pytest.mark.parametrize(
    "case",
    [
        {},
        {"more": "firmware=i915/a.bin\nloaded=i915|i915/a.bin"},
        {"more": "disk=mmcblk0boot0|8192|0|"},
        {"more": f"nic=eno2|card||{SECOND}\noff=eno2", "network": FAST},
    ],
)
def test_a_fitting_server_gets_only_checks(rehearsed, case):
    script = rehearsed(**case)
    assert script.endswith("\nrefuse_data\ncheck_boot_order\n")
    assert "report writing" not in script
