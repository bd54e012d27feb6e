"""From the stack file to a wildcard site that has no address in DNS, with a downloaded lego 5 and the server Knot."""

import hashlib
import tarfile
from pathlib import Path

import pytest

from metalswarm.features.https.files import HOME, LEGO_FOLDER
from tests.acme import Knot, Pebble, visit
from tests.lab.labs import small_lab
from tests.lab.stack import LabStack
from tests.lab.stand_ins import offer_images
from tests.lab.test_https import containers, write_site
from tools.acme import LEGO_VERSION, lego_5

pytestmark = [pytest.mark.lab, pytest.mark.engine, pytest.mark.full]
COVERS = ("metalswarm/features/https", "metalswarm/compose/services/routes.py")


def test_a_wildcard_site_gets_its_certificate_by_dns(pulumi_bin: Path, tmp_path: Path) -> None:
    lego = lego_5()
    with small_lab(hosts=2) as lab:
        address = str(lab.spec.mirror_address)
        with Knot(tmp_path / "knot", address) as dns, Pebble(tmp_path / "pebble", address) as pebble:
            pebble.start(dns.start().server)
            offer_images(lab.spec, "traefik")
            stack = LabStack(tmp_path / "project", pulumi_bin, lab)
            stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"] | {"hosts": ["n1", "n2"]}}
            https = {"email": "ops@example.net", **pebble.settings}
            stack.fleet["clusters"]["blue"] |= {"managers": ["n1"], "manager": {"driver": "none"}, "https": https}
            stack.up().expect()
            stack.ssh("n1", f"echo nameserver {address} >/etc/resolv.conf")

            refuse_a_provider_that_debian_lacks(stack)
            https["lego"] = offer_archive(stack, lego)
            serve_wildcard(stack, dns, pebble)
            refuse_a_secret_without_the_server(stack, dns)
            return_to_the_package(stack, dns, pebble)


def offer_archive(stack: LabStack, lego: Path) -> dict[str, str]:
    """Put an archive like the official one on the lab's mirror, and return its settings."""
    name = f"lego_v{LEGO_VERSION}_linux_amd64.tar.gz"
    file = stack.lab.spec.directory / "mirror/www" / name
    with tarfile.open(file, "w:gz", compresslevel=1, dereference=True) as archive:
        archive.add(lego, "lego")
    url = f"http://{stack.lab.spec.mirror_address}:8080/{name}"
    return {"version": LEGO_VERSION, "url": url, "sha256": hashlib.sha256(file.read_bytes()).hexdigest()}


def store_secret(stack: LabStack, variables: dict[str, str]) -> None:
    lines = (f"{name}={value}\n" for name, value in variables.items())
    stack.project.environment["METALSWARM_SECRET_DNS"] = "".join(lines)


def observe(stack: LabStack) -> list[str]:
    files = f"cat {HOME}/settings.json {HOME}/dns.json; docker service ls -q; ls -d /run/metalswarm-https-* || true"
    return [stack.ssh("n1", files), *containers(stack)]


def refused_update(stack: LabStack) -> str:
    before, said = observe(stack), len(stack.said)
    assert not stack.up().ok
    assert observe(stack) == before
    return "".join(stack.said[said:])


def refuse_a_provider_that_debian_lacks(stack: LabStack) -> None:
    stack.fleet["clusters"]["blue"]["https"]["dns"] = {"provider": "cloudflare", "credentials": "dns"}
    store_secret(stack, {"CF_DNS_API_TOKEN": "made-up-token"})
    write_site(stack, "tenants", {"metalswarm.domain": "*.apps.test:80"})
    write_site(stack, "admin", {"metalswarm.domain": "admin.apps.test:80"})
    said = refused_update(stack)
    assert "the installed lego does not have the DNS provider cloudflare" in said
    assert "set `clusters.blue.https.lego: {version: " in said


def serve_wildcard(stack: LabStack, dns: Knot, pebble: Pebble) -> None:
    stack.fleet["clusters"]["blue"]["https"]["dns"] |= {"provider": "rfc2136", "resolvers": [dns.server]}
    store_secret(stack, dns.variables)
    proxy = containers(stack)[0]
    stack.up().expect()
    for name, text in (("anything", "tenants\n"), ("admin", "admin\n")):
        page = visit(stack.address("n1"), f"{name}.apps.test", pebble.root)
        assert page.text == text, page
    assert (pebble.orders, containers(stack)[0]) == (1, proxy)
    assert "lego5" in stack.ssh("n1", f"grep -o 'account/[^ ]*' {HOME}/entries.json")

    status = stack.metalswarm("status", "--stack", "dev")
    assert status.returncode == 0, status
    assert "https://*.apps.test has a certificate until" in status.stdout
    assert dns.secret not in "".join(stack.said) + stack.project.checkpoint.read_text() + status.stdout
    assert not stack.readable_by_all("n1", [dns.secret])


def refuse_a_secret_without_the_server(stack: LabStack, dns: Knot) -> None:
    store_secret(stack, {"RFC2136_TSIG_SECRET": dns.secret})
    said = refused_update(stack)
    assert "lego's provider rfc2136 does not accept the secret metalswarm:secret-dns" in said
    assert dns.secret not in said


def return_to_the_package(stack: LabStack, dns: Knot, pebble: Pebble) -> None:
    store_secret(stack, dns.variables)
    del stack.fleet["clusters"]["blue"]["https"]["lego"]
    before = containers(stack)
    stack.up().expect()
    assert (pebble.orders, containers(stack)) == (1, before)
    assert not stack.ssh("n1", f"ls {LEGO_FOLDER}")
    stack.ssh("n1", '/usr/local/sbin/metalswarm-https renew "*.apps.test"')
    assert pebble.orders == 2
    assert not visit(stack.address("n1"), "anything.apps.test", pebble.root).error
