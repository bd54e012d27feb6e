"""The bytes that hosts receive for one changed line in a large image, without a registry."""

import random
import tempfile
from pathlib import Path

from bench.daily.cluster import MANAGER, WORKER, WORKSTATION
from bench.figures import say
from tests.lab.stack import LabStack, busybox_image
from tests.lab.test_builds import image_of, local_docker, received, served, write

IMAGE_MB, _CODE_MB = 500, 2
_HOSTS = (MANAGER, WORKER)
_DOCKERFILE = f"""
FROM scratch
ADD probe.tar /
RUN ["/bin/busybox", "dd", "if=/dev/urandom", "of=/libraries", "bs=1000000", "count={IMAGE_MB - _CODE_MB}"]
COPY code /www
"""
_COMPOSE = """
services:
  web:
    build: {context: ., network: none}
    command: /bin/busybox httpd -f -p 8000 -h /www
    stop_grace_period: 1s
    ports: [{target: 8000, published: 8000, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr}
"""


def measure_bytes(stack: LabStack) -> tuple[int, int]:
    """Return all bytes that the busier host receives during the update, and the size of the changed layer."""
    stack.fleet["clusters"]["blue"]["stacks"]["shop"] = {"files": "shop/compose.yaml", "compose": True, "build": True}
    with tempfile.TemporaryDirectory() as directory, local_docker(stack, Path(directory)):
        write(stack, "probe.tar", busybox_image(Path(directory)).read_bytes())
        write(stack, "Dockerfile", _DOCKERFILE.encode())
        write(stack, "compose.yaml", _COMPOSE.encode())
        # Random, so that compression cannot hide other traffic.
        write(stack, "code/program", random.Random(0).randbytes(_CODE_MB * 10**6))
        assert min(_release(stack, "1")) > IMAGE_MB * 0.99e6, "the counters have missed the whole image"
        sent = max(_release(stack, "2"))
    sizes = stack.ssh(WORKSTATION, "docker history --human=false --format '{{.Size}}' " + image_of(stack, "web"))
    return sent, next(filter(None, map(int, sizes.split())))


def _release(stack: LabStack, version: str) -> list[int]:
    write(stack, "code/version", version.encode())
    before = {host: received(stack, host) for host in _HOSTS}
    seconds = stack.up().expect().seconds
    sent = [received(stack, host) - before[host] for host in _HOSTS]
    assert served(stack, *_HOSTS) == {version}
    say(f"image {version} of 2: {seconds:.0f} s, bytes by host: {sent}")
    return sent
