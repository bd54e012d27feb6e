"""The first update on servers as a provider delivers them, with only what the page of requirements names."""

import hashlib
import json
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.image import image_key
from lab.mirror import ensure_program, index_repository
from lab.process import made_once, put_link
from lab.sources import download_packages
from lab.spec import LabSpec
from tests.lab.advice import Person, advice_of, parts_of
from tests.lab.labs import small_lab
from tests.lab.quick_start import first_stack, write_site
from tests.lab.stack import LabStack

pytestmark = [pytest.mark.lab, pytest.mark.engine]
COVERS = (
    "metalswarm/docker/package.py",
    "metalswarm/host/download_tools.py",
    "metalswarm/ssh/blocked_login.py",
    "metalswarm/swarm/network/mtu.py",
)

# The worker has the smallest MTU, so the swarm must follow more than its first manager.
MTUS = {"n1": 1460, "n2": 1450}
# The lab's image has these, and Debian's installer leaves them out.
OPTIONAL = ("curl", "libcurl4t64", "ca-certificates", "openssl", "iptables")
# The archive may be newer than the image, and then these must follow.
LIBRARIES = ("libssl3t64", "openssl-provider-legacy", "libxtables12", "libip4tc2", "libip6tc2")
# Like the real backport, it needs a library that apt takes only on request.
BACKPORT = """Package: curl
Version: 99.0-1~bpo13+1
Architecture: all
Maintainer: lab <lab@example.net>
Depends: libcurl4t64 (= 99.0-1~bpo13+1)
Description: stand-in
"""
# Root's key gets the options that cloud-init writes.
DELIVER = r"""set -e
dpkg --purge {optional}
printf 'deb [trusted=yes] {mirror}/%s ./\n' optional backports >/etc/apt/sources.list.d/provider.list
ip link set eth0 mtu {mtu}
useradd --create-home --shell /bin/bash --password '*' debian
cp -r /root/.ssh ~debian && chown -R debian: ~debian
echo 'debian ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/90-cloud-init-users
while read -r options; do echo "$options $(cat ~debian/.ssh/authorized_keys)"; done >/root/.ssh/authorized_keys <<'END'
no-port-forwarding,command="echo 'Please login as the user \"debian\" rather than the user \"root\".';sleep 10;exit 142"
END
"""
SERVE = "head -c 30000000 /dev/urandom >/large; trap exit TERM; httpd -f -p 80 -h / & wait"


def offer_packages(spec: LabSpec) -> None:
    def download(folder: Path) -> None:
        download_packages(folder, spec.system, spec.system.suite, (*OPTIONAL, *LIBRARIES, "unzip"))
        index_repository(folder)

    def backports(folder: Path) -> None:
        (folder / "curl/DEBIAN").mkdir(parents=True)
        (folder / "curl/DEBIAN/control").write_text(BACKPORT)
        subprocess.run(["dpkg-deb", "--build", folder / "curl", folder / "curl.deb"], check=True)
        index_repository(folder)
        release = (folder / "Release").read_text().replace("Suite: lab", "Suite: lab-backports")
        (folder / "Release").write_text(f"NotAutomatic: yes\nButAutomaticUpgrades: yes\n{release}")

    www = spec.directory / "mirror/www"
    put_link(www / "optional", made_once(spec.cache / f"packages-optional-{image_key()}", download))
    made_once(www / "backports", backports)


def offer_consul_archive(spec: LabSpec) -> dict[str, str]:
    """Pack Consul as its vendor does, and return the settings for the download."""
    archive = spec.directory / "mirror/www/consul.zip"
    with zipfile.ZipFile(archive, "w") as packed:
        packed.write(ensure_program("consul"), "consul")
    return {"url": f"{spec.mirror_url}/consul.zip", "sha256": hashlib.sha256(archive.read_bytes()).hexdigest()}


def service(host: str) -> dict[str, object]:
    deploy = {"endpoint_mode": "dnsrr", "placement": {"constraints": [f"node.hostname == {host}"]}}
    return {"image": "busybox:1.37", "command": ["sh", "-c", SERVE], "deploy": deploy}


@pytest.fixture(scope="module")
def stack(pulumi_bin: Path) -> Iterator[LabStack]:
    with small_lab(hosts=2) as lab:
        offer_packages(lab.spec)
        stack = first_stack(lab, lab.spec.directory / "stack", pulumi_bin)
        stack.fleet["consul"] = {"version": stack.fleet["consul"]["version"], **offer_consul_archive(lab.spec)}
        stack.fleet["clusters"]["blue"]["stacks"] = {"site": "site.yml"}
        write_site(stack, {f"at-{host}": service(host) for host in MTUS})
        for host, mtu in MTUS.items():
            stack.ssh(host, DELIVER.format(optional=" ".join(OPTIONAL), mirror=lab.spec.mirror_url, mtu=mtu))
        as_root = stack._ssh_command
        stack._ssh_command = lambda host: [*as_root(host)[:-1], f"debian@{stack.address(host)}"]
        yield stack


def inside(stack: LabStack, host: str, command: str) -> str:
    return stack.ssh(host, f"sudo docker exec $(sudo docker ps -qf name=site_at-{host}) sh -c '{command}'")


def test_the_disabled_root_login_leads_to_the_default_user(stack: LabStack) -> None:
    person, update = Person(stack), stack.up().expect(ok=False)
    advice = {advice_of(error["message"]) for error in update.diagnostics("error")} - {""}
    assert advice == {f"set `hosts.{host}.ssh.user: debian` in the inventory" for host in MTUS}, update.output
    for (edit,) in map(parts_of, advice):
        person.edit(*edit)


def test_the_first_update_installs_its_tools_and_leaves_the_backport(stack: LabStack) -> None:
    for host in MTUS:
        assert not stack.ssh(host, "sudo sh -c 'for one in curl unzip openssl iptables; do command -v $one; done; :'")
    stack.up(timeout=1200).expect()
    for host in MTUS:
        assert "~bpo" in stack.ssh(host, "apt-cache madison curl").splitlines()[0]
        assert "~bpo" not in stack.ssh(host, "dpkg-query --show curl")
        stack.ssh(host, "test -s /etc/ssl/certs/ca-certificates.crt")


def test_a_large_transfer_between_containers_fits_the_smallest_card(stack: LabStack) -> None:
    for network in ("ingress", "site_default"):
        options = json.loads(stack.ssh("n1", f"sudo docker network inspect {network}"))[0]["Options"]
        assert options["com.docker.network.driver.mtu"] == "1450"
    for host, other in (("n1", "n2"), ("n2", "n1")):
        assert inside(stack, host, "cat /sys/class/net/eth0/mtu") == "1400"
        received = inside(stack, host, f"wget -qO- http://at-{other}/large | sha256sum")
        assert received == inside(stack, other, "sha256sum </large")
    # It sends packets of full size through the ingress network.
    Person(stack).cure("metalswarm doctor", steps=0)


def test_the_next_release_keeps_the_networks(stack: LabStack) -> None:
    ids = "sudo docker network inspect --format '{{.Id}}' ingress site_default; sudo docker ps -qf name=site_at-n1"
    before = stack.ssh("n1", ids)
    write_site(stack, {"more": service("n2"), **{f"at-{host}": service(host) for host in MTUS}})
    stack.up().expect()
    assert stack.ssh("n1", ids) == before
    Person(stack).assert_cured()
