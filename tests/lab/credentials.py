"""Ordinary clients that try one credential at each API of a lab's host."""

import asyncio
import os
import ssl
import subprocess
import tempfile
from dataclasses import dataclass

import asyncssh
import httpx

from metalswarm.pki.authority import Authority
from metalswarm.pki.certificates import client_certificate
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.sections.swarm import Identity


@dataclass(frozen=True)
class Credential:
    """A text is tried as token and password. A key is tried for SSH, and with its certificate for TLS."""

    text: str = ""
    key: str = ""
    certificate: str = ""

    @classmethod
    def of_seed(cls, seeds, number, cluster="blue"):
        certificate, key = client_certificate(Authority.of(seeds, cluster, number), "tests", 1)
        return cls(ClusterSecrets.derive(seeds, cluster, Identity(acl=number)).management_token, key, certificate)

    def get(self, stack, host, port, path):
        """Return the answer; None if the server ends the handshake. A closed port fails the test."""
        # Without a check of the server, so that only the server can refuse.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        if self.certificate:
            with tempfile.NamedTemporaryFile("w") as file:
                print(self.certificate, self.key, sep="\n", file=file, flush=True)
                tls.load_cert_chain(file.name)
        headers = {"Authorization": f"Bearer {self.text}"} if self.text else {}
        with httpx.Client(verify=tls, timeout=30, trust_env=False, headers=headers) as http:
            try:
                return http.get(f"https://{stack.address(host)}:{port}{path}")
            except httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError:
                return None

    def ssh(self, stack, host):
        async def log_in():
            keys = [asyncssh.import_private_key(self.key)] if self.key else None
            options = {"known_hosts": None, "config": None, "agent_path": None, "password": self.text or None}
            async with asyncssh.connect(stack.address(host), username="root", client_keys=keys, **options):
                return "full"

        try:
            return asyncio.run(log_in())
        except asyncssh.PermissionDenied:
            return "no"

    def docker(self, stack, host):
        ports = (2376, 2475) if host in stack.fleet["clusters"]["blue"]["managers"] else (2376,)
        (result,) = {_level(self.get(stack, host, port, "/containers/json")) for port in ports}
        return result

    def consul(self, stack, host):
        if self.get(stack, host, 8501, "/v1/acl/tokens").is_success:
            return "full"
        nodes = self.get(stack, host, 8501, "/v1/catalog/nodes")
        assert nodes.status_code in (200, 403), nodes.text
        return "limited" if nodes.is_success and nodes.json() else "no"

    def stackengine(self, stack, host):
        return _level(self.get(stack, host, 8443, "/api/nodes"))

    def bmc(self, stack, host):
        machine, user = stack.lab.spec.machine(host), stack.lab.bmc_login.user
        command = f"ipmitool -I lanplus -C 3 -H {machine.bmc} -p {machine.bmc_port} -U {user} -E power status".split()
        environment = {**os.environ, "IPMI_PASSWORD": self.text[:16]}
        done = subprocess.run(command, env=environment, capture_output=True, timeout=60)
        return "no" if done.returncode else "full"

    def everywhere(self, stack, host):
        """Return a row of the table in docs/security/credentials.md."""
        return [ask(stack, host) for ask in (self.ssh, self.docker, self.consul, self.stackengine, self.bmc)]


def _level(answer):
    assert answer is None or answer.status_code in (200, 401), answer.text
    return "full" if answer and answer.is_success else "no"
