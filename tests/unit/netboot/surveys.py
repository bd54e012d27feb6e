"""Running systems, as survey.sh describes them."""

import json

from metalswarm.netboot.kexec.survey import Survey, parse_survey

MAC, SECOND = "52:54:00:00:00:01", "52:54:00:00:00:02"
ADDRESS, GATEWAY, CLIENT = "203.0.113.10", "198.51.100.1", "192.0.2.7"
OWN = {"family": "inet", "local": ADDRESS, "prefixlen": 32, "scope": "global"}
HARDWARE = f"mac=eno1 {MAC}\nnic=eno1|card|1000|{MAC}\ndisk=sda|20971520|1|\ndriver=eno1|igb|pci:igb\nkernel=6.1.0\n"


def link(name: str, *addresses: dict, kind: str = "", details: dict | None = None, **more: object) -> dict:
    info = {"linkinfo": {"info_kind": kind, "info_data": details or {}}} if kind else {}
    return {"ifname": name, "link_type": "ether", "address": MAC, "mtu": 1500, "addr_info": addresses, **info, **more}


def bonded(mode: str) -> list[dict]:
    """The address is on a VLAN of a bond, whose second card is active."""
    details = {"mode": mode, "miimon": 100, "ad_lacp_rate": "slow", "xmit_hash_policy": "layer2"}
    return [
        link("v7", OWN, kind="vlan", details={"id": 7}, link="bond0"),
        link("bond0", kind="bond", details=details),
        link("eno1", master="bond0", linkinfo={"info_slave_data": {"state": "BACKUP", "perm_hwaddr": MAC}}),
        link("eno2", master="bond0", linkinfo={"info_slave_data": {"state": "ACTIVE", "perm_hwaddr": SECOND}}),
    ]


def survey(*links: dict, routes: tuple[dict, ...] = (), **values: object) -> Survey:
    """SSH arrives at the first link."""
    links = links or (link("eno1", OWN),)
    default = {"dst": "default", "gateway": GATEWAY, "dev": links[0]["ifname"]}
    usual = {
        "login": f"{CLIENT} 50000 {ADDRESS} 22",
        "cpu": "x86_64",
        "root_type": "ext4",
        "memory": 2**22,
        "available": 2**21,
        "links": json.dumps(links),
        "routes": json.dumps([default, *routes]),
        "reply": json.dumps([default]),
        "dns": "127.0.0.53\ndns=192.0.2.53",
    }
    return parse_survey("".join(f"{key}={value}\n" for key, value in (usual | values).items()) + HARDWARE)
