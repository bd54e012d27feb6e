"""Docker Engine 26 with the classic image store (n1) beside version 29 with containerd's, uutils and sudo-rs (n2)."""

import hashlib
import json
import threading

import pytest
import yaml

from lab.process import output
from metalswarm.commands.doctor.system import describe_system, find_low_limit, observe_system
from metalswarm.docker.engine import ensure_engine
from metalswarm.docker.image_copy import copy_images
from metalswarm.errors import HostError, PlanRefused
from metalswarm.features.contract import FeatureChange
from metalswarm.features.host import change_features
from metalswarm.features.images.plan import FEATURE
from metalswarm.features.watchdog.plan import SCRIPT as WATCHDOG
from metalswarm.model.service import Service
from metalswarm.swarm.image_supply.prefetch import ImageMissing, image_before_move
from tests.lab.fleets import Rack, reinstall_all, together
from tests.lab.labs import small_lab, ssh
from tests.lab.test_limited_registry import Registry, digest_of
from tests.unit.swarm.test_advice import node
from tests.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.modern_hosts]
COVERS = ("metalswarm/docker", "metalswarm/features/images", "lab/modern.py")

HOSTS = ("n1", "n2")
VERSIONS = range(1, 6)
REMOVAL = "metalswarm-images.service"


@pytest.fixture(scope="module")
def rack():
    with small_lab(hosts=2, modern=["n2"]) as lab:
        reinstall_all(lab, HOSTS)
        rack = Rack(lab, HOSTS)
        together(*(lambda host=host: rack.engine(host, daemon=daemon(rack)) for host in HOSTS))
        for host in HOSTS:
            change_features(rack.ctx, rack.access(host), [FeatureChange(FEATURE, None, 3)], pytest.fail)
            rack.docker(host, "pull", "busybox:1.37")
        yield rack
        rack.ctx.close()


@pytest.fixture(scope="module")
def registry(rack):
    images = [f"{name}:{version}" for name in ("web", "base", "vendor", "db") for version in VERSIONS]
    with Registry(str(rack.lab.spec.mirror_address), rack.lab.spec.mirror_url, images) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        yield registry
        registry.shutdown()


def daemon(rack):
    spec = rack.lab.spec
    return {"insecure-registries": [f"{spec.mirror_address}:5000"], "registry-mirrors": [spec.mirror_url]}


def test_doctor_names_what_each_host_has(rack):
    ordinary, modern = (", ".join(describe_system(*observe_system(rack.ssh(host)))) for host in HOSTS)
    assert all(part in ordinary for part in ("GNU coreutils", "Docker 26", "classic image store")), ordinary
    assert all(part in modern for part in ("uutils coreutils 0.8", "sudo-rs", "Docker 29", "containerd image")), modern


def test_images_are_on_the_disk_for_docker(rack):
    system, docker, images = ssh(rack.lab, "n2", "stat -c %d /var/lib /var/lib/docker /var/lib/containerd").split()
    assert system != docker == images


@pytest.mark.parametrize(("host", "other"), [HOSTS, HOSTS[::-1]])
def test_both_stores_remove_the_same_images(rack, registry, host, other):
    prefix = f"{rack.lab.spec.mirror_address}:5000"
    digests = {version: hashlib.sha256(registry.files[f"/v2/web/manifests/{version}"]) for version in VERSIONS}
    of_tasks = [f"{prefix}/web:{version}@sha256:{digest.hexdigest()}" for version, digest in digests.items()]
    pulled = [f"{prefix}/base:{version}" for version in VERSIONS]
    pushed = [f"shop-{host}:{version}" for version in VERSIONS]
    rack.ssh(host).script('for image; do docker pull "$image"; done', *of_tasks, *pulled, timeout=300)
    make = 'for image; do echo "$image" >/tmp/v; tar -C /tmp -cf - v | docker import - "$image"; done'
    rack.ssh(other).script(make, *pushed, timeout=300)
    copy_images(rack.ssh(other), rack.ssh(host), pushed, seconds=120)
    in_use = [of_tasks[-1], pulled[0]]
    for image in in_use:
        rack.docker(host, "create", image, "true")

    rack.ssh(host).run(["systemctl", "start", REMOVAL], timeout=300)

    present = 'for image; do if docker image inspect "$image" >/dev/null; then echo "$image"; fi; done'
    left = rack.ssh(host).script(present, *of_tasks, *pulled, *pushed, timeout=300).stdout.split()
    assert left == [*in_use, *pulled[-3:], *pushed]


def test_a_pushed_image_stays_although_the_workstation_has_pulled_it(rack, registry):
    """An archive from containerd's store names the registry, which the host may be unable to reach."""
    images = [f"{rack.lab.spec.mirror_address}:5000/vendor:{version}" for version in VERSIONS]
    load = 'for image; do docker pull "$image"; done; docker save -o /tmp/a "$@"; docker rmi "$@"; docker load </tmp/a'
    rack.ssh("n2").script(load, *images, timeout=300)
    rack.ssh("n2").run(["systemctl", "start", REMOVAL], timeout=300)
    assert rack.docker("n2", "image", "ls", "--format", "{{.Repository}}").count("/vendor") == len(images)


def test_an_error_fails_the_removal(rack):
    ssh(rack.lab, "n2", "chmod a-x /usr/bin/ctr")
    try:
        assert rack.ssh("n2").run(["systemctl", "start", REMOVAL], check=False).rc
    finally:
        ssh(rack.lab, "n2", "chmod a+x /usr/bin/ctr")


@pytest.mark.parametrize(
    ("host", "keys", "words"),
    [
        ("n1", {"features": {"containerd-snapshotter": True}}, "leave the classic image store"),
        ("n2", {"features": {"containerd-snapshotter": False}}, "leave the containerd image store"),
        ("n2", {"storage-driver": "overlay2"}, "leave the containerd image store"),
        ("n1", {"firewall-backend": "iptables"}, "26.* does not have firewall-backend"),
        ("n2", {"firewall-backend": "nftables"}, "firewall-backend"),
    ],
)
def test_what_cannot_work_is_refused_before_the_drain(rack, host, keys, words):
    with pytest.raises(PlanRefused, match=words):
        ensure_engine(rack.ctx, rack.engine_wish(host, daemon=daemon(rack) | keys), disrupt=pytest.fail)


def test_the_advice_of_doctor_raises_the_limit_of_open_files(rack):
    def limit(host):
        return int(rack.docker(host, "run", "--rm", "--network=none", "busybox:1.37", "sh", "-c", "ulimit -n"))

    def warning(host):
        return find_low_limit(host, observe_system(rack.ssh(host))[0])

    assert warning("n1") is None
    assert limit("n1") > limit("n2") == 1024
    edit = yaml.safe_load(warning("n2").next_step().split("`")[1].removeprefix("docker.daemon."))
    harmless = {"features": {"containerd-snapshotter": True}, "firewall-backend": "iptables"}
    rack.engine("n2", daemon=daemon(rack) | edit | harmless)
    assert limit("n2") >= min(limit("n1"), 1048576)
    assert warning("n2") is None


def publish_index(registry):
    """Add an image for two architectures, as on Docker Hub. Return its digest."""
    entries = [
        {
            "mediaType": json.loads(manifest)["mediaType"],
            "digest": digest_of(manifest),
            "size": len(manifest),
            "platform": {"os": "linux", "architecture": architecture},
        }
        for architecture, manifest in (
            (output(["dpkg", "--print-architecture"]).strip(), registry.files["/v2/db/manifests/2"]),
            ("s390x", registry.files["/v2/db/manifests/3"]),
        )
    ]
    media_type = "application/vnd.docker.distribution.manifest.list.v2+json"
    index = json.dumps({"schemaVersion": 2, "mediaType": media_type, "manifests": entries}).encode()
    registry.files[f"/v2/db/manifests/{digest_of(index)}"] = index
    return digest_of(index)


@pytest.mark.parametrize("has_index", [False, True])
def test_an_image_keeps_its_digest_between_the_stores_during_a_rate_limit(rack, registry, monkeypatch, has_index):
    digest = publish_index(registry) if has_index else digest_of(registry.files["/v2/db/manifests/1"])
    image = f"{rack.lab.spec.mirror_address}:5000/db:1@{digest}"
    template = {"ContainerSpec": {"Image": image}}
    service = Service("db", {"Name": "db", "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 1}}})

    def move(source, target):
        rack.docker(target, "system", "prune", "--all", "--force")
        rack.want(HOSTS)
        image_before_move(rack.ctx, service, node(source), node(target), runs=True)
        assert rack.docker(target, "run", "--pull=never", "--network=none", image, "echo", "runs") == "runs"

    rack.docker("n1", "pull", image)
    monkeypatch.setattr(registry, "limited", True)
    move("n1", "n2")
    rack.ssh("n2").run(["systemctl", "start", REMOVAL], timeout=300)
    move("n2", "n1")

    # Somebody removes the copy with the layers. The image still runs, but no other host can get it.
    rack.docker("n2", "image", "prune", "--all", "--force")
    assert rack.docker("n2", "run", "--pull=never", "--network=none", image, "echo", "runs") == "runs"
    with pytest.raises(ImageMissing, match="n1 cannot get the image"):
        move("n2", "n1")


def test_the_watchdog_recognises_its_removal_in_the_log_of_version_29(rack):
    rack.ssh("n2").write("/run/watchdog.sh", WATCHDOG.text, mode=0o600)
    rack.ssh("n2").run(["systemd-run", "sh", "/run/watchdog.sh"])
    manager = rack.access("n1").address
    rack.docker("n1", "swarm", "init", "--advertise-addr", manager)
    rack.docker("n2", "swarm", "join", "--token", rack.docker("n1", "swarm", "join-token", "-q", "worker"), manager)
    rack.docker("n1", "node", "rm", "--force", "n2")
    state = ("info", "--format", "{{.Swarm.LocalNodeState}}")
    wait_for("n2 leaves the swarm", lambda: rack.docker("n2", *state) == "inactive", seconds=120, interval=2)


def test_a_refusal_of_sudo_rs_has_its_cure(rack):
    ssh(rack.lab, "n2", "sed -i 's/NOPASSWD:/PASSWD:/' /etc/sudoers.d/admin")
    rack.want(HOSTS)
    try:
        with pytest.raises(HostError) as refused:
            rack.ssh("n2").run(["true"])
    finally:
        ssh(rack.lab, "n2", "sed -i 's/PASSWD:/NOPASSWD:/' /etc/sudoers.d/admin")
        rack.want(HOSTS)
    assert "use sudo without a password" in refused.value.next_step
