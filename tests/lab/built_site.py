"""A manager and a worker with a site that a host builds: two replicas behind the proxy, uploads and a migration."""

from pathlib import Path

from lab.api import Lab
from tests.acme import self_signed
from tests.lab.stack import LabStack, busybox_image
from tests.lab.stand_ins import offer_images

MANAGER, WORKER, DOMAIN = "n1", "n2", "shop.test"
SLOW_SECONDS = 25
"""Duration of a request for /cgi-bin/slow."""

# The domain has its own certificate, so nothing is ordered.
_NO_ACME = {"email": "ops@shop.test", "server": "https://127.0.0.1:9/directory"}
_DOCKERFILE = """
FROM scratch
ADD probe.tar /
RUN ["/bin/busybox", "--install", "/bin"]
RUN dd if=/dev/urandom of=/libraries bs=1000000 count={megabytes}
COPY code /www
RUN chmod +x /www/cgi-bin/slow
CMD ["sh", "/www/serve"]
"""
# Like gunicorn, it closes its port on SIGTERM, and ends when its open requests have.
_SERVE = """
httpd -f -p 8000 -h /www &
trap "kill $!" TERM
wait
while pidof httpd >/dev/null; do sleep 0.2; wait; done
"""
_SLOW = f"#!/bin/sh\nsleep {SLOW_SECONDS}\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\ncat /www/index.html\n"
MIGRATION = "cp /www/index.html /media/schema"
HEALTH_CHECK = {"test": "wget -qO- 127.0.0.1:8000", "interval": "30s", "start_period": "1m"}
_COMPOSE = f"""
x-app: &app
  build: {{context: ., network: none}}
  volumes: ["media:/media"]
services:
  web:
    <<: *app
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
    healthcheck: {HEALTH_CHECK}
    deploy: {{replicas: 2, endpoint_mode: dnsrr, labels: {{metalswarm.domain: "{DOMAIN}:8000"}}}}
  migrate:
    <<: *app
    command: {MIGRATION}
    restart: "no"
volumes:
  media: {{labels: {{metalswarm.shared: "true"}}}}
"""


def deploy_site(lab: Lab, pulumi: Path, folder: Path, *, megabytes: int) -> LabStack:
    """Return the stack after its first update, which serves version 1."""
    stack = describe_site(lab, pulumi, folder, megabytes=megabytes)
    stack.up().expect()
    return stack


def describe_site(lab: Lab, pulumi: Path, folder: Path, *, megabytes: int) -> LabStack:
    """Return the stack before its first update.

    :param megabytes: size of the layer that no version changes.
    """
    offer_images(lab.spec, "traefik")
    stack = LabStack(folder, pulumi, lab)
    stack.fleet["pools"] = {"core": stack.fleet["pools"]["core"] | {"hosts": [MANAGER, WORKER]}}
    chain, key = self_signed(stack.project.folder, "own", f"DNS:{DOMAIN}")
    stack.project.environment["METALSWARM_SECRET_OWN_FILE"] = str(key)
    stack.fleet["clusters"]["blue"] |= {
        "managers": [MANAGER],
        "manager": {"driver": "none"},
        "safe_updates": True,
        "https": {**_NO_ACME, "certificates": [{"file": chain.name, "key": "own"}]},
        "stacks": {"shop": {"files": "shop/compose.yaml", "compose": True, "build": True, "builder": "cluster"}},
    }
    shop = context_of(stack)
    (shop / "code" / "cgi-bin").mkdir(parents=True)
    (shop / "probe.tar").write_bytes(busybox_image(lab.spec.directory).read_bytes())
    (shop / "Dockerfile").write_text(_DOCKERFILE.format(megabytes=megabytes))
    texts = {
        ".dockerignore": "compose.yaml",
        "compose.yaml": _COMPOSE,
        "code/serve": _SERVE,
        "code/cgi-bin/slow": _SLOW,
    }
    for name, text in texts.items():
        (shop / name).write_text(text)
    write_version(stack, "1")
    return stack


def context_of(stack: LabStack) -> Path:
    return stack.project.folder / "shop"


def certificate_of(stack: LabStack) -> Path:
    return stack.project.folder / str(stack.fleet["clusters"]["blue"]["https"]["certificates"][0]["file"])


def write_version(stack: LabStack, version: str) -> None:
    (context_of(stack) / "code" / "index.html").write_text(version)
