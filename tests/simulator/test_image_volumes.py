"""The volumes that an image declares keep their data, although no Compose file names them."""

import json
from dataclasses import replace

import pytest

from metalswarm.model.service import Service
from tests.simulator.edits import WEB
from tests.simulator.hosts import DATA
from tests.simulator.simulation import Simulation, database
from tests.simulator.test_guards import start as start  # the fixture

SERVICE, VOLUME = "jobs_queue", "jobs_queue-data"
PARENT = {"type": "volume", "source": "all", "target": "/var/lib"}


def describe(user, paths=("/data",), volumes=(), **deploy):
    """Write the stack `jobs`, and return its service."""
    user.world.declared |= {f"queue:{version}": [*paths] for version in (1, 2)}
    deploy = {"placement": {"constraints": [WEB]}, **({} if "mode" in deploy else {"replicas": 1}), **deploy}
    service = {"image": "queue:1", "volumes": [*volumes], "deploy": deploy}
    user.simulation.stacks["jobs"] = {"services": {"queue": service}, "volumes": {"all": {}}}
    return service


def run_as_before(user, paths=("/data",), **given):
    """Leave the service as a release did that asked no image. Return it, and the directories of its containers."""
    service = describe(user, (), **given)
    user.succeeds("up")
    user.world.declared |= {f"queue:{version}": [*paths] for version in (1, 2)}
    for host, container in user.world.containers(SERVICE):
        user.world.swarm._add_anonymous(container, host)
    user.world.write()
    stacks = user.simulation.engine.state["DockerStacks blue"]
    outputs = {key: value for key, value in stacks.outputs.items() if key != "image_volumes"}
    user.simulation.engine.state["DockerStacks blue"] = replace(stacks, outputs=outputs)
    return service, [one.mounts[id_] for _, one in user.world.containers(SERVICE) for id_ in one.anonymous]


def rows(user, volume=VOLUME):
    return user.db(SERVICE)[1].mounts[volume].rows


def mounted(user):
    return {mount.target: mount.source for mount in Service.of(user.world.swarm.service(SERVICE)).mounts}


def preview(user):
    return "\n".join(user.simulation.up(preview=True).report.lines)


def test_the_first_preview_of_a_cluster_names_the_images_too():
    with Simulation(managers=1, workers=2).running() as simulation:
        simulation.stacks["shop"] = database()
        lines = simulation.up(preview=True).report.lines
    assert "blue: if an image declares a volume, its service gets a bound one and stops first (shop_db)" in lines


def test_the_data_outlasts_a_restart_a_release_and_a_move(start):
    user = start("small")
    service = describe(user)
    assert "if an image declares a volume, its service gets a bound one and stops first (jobs_queue)" in preview(user)
    user.succeeds("up")
    home, first = user.db(SERVICE)[0].name, rows(user)
    update = user.world.swarm.service(SERVICE)["Spec"]["UpdateConfig"]
    assert (update["Order"], update["FailureAction"]) == ("stop-first", "pause")
    assert VOLUME in {one.copy.volume for one in user.simulation.list_volumes().copies}

    user.succeeds("reboot web; up")
    service["image"] = "queue:2"
    assert "service jobs_queue stops, then starts again (image queue:1 to queue:2)" in preview(user)
    user.succeeds("up")
    user.play(f"remove {home}")
    assert f"volume {VOLUME} of service jobs_queue will move from {home}" in preview(user)
    user.succeeds("up")
    assert user.db(SERVICE)[0].name != home
    assert rows(user) & first == first != 0
    assert user.simulation.status().good


def test_the_release_of_another_stack_from_another_machine_keeps_the_binding(start):
    user = start("small")
    describe(user)
    user.succeeds("up")
    container = user.db(SERVICE)[1]
    user.simulation.change_workstation()
    user.succeeds("image a; up; up refresh")
    assert user.db(SERVICE)[1] is container
    assert f".volume.{VOLUME} " in json.dumps(user.world.swarm.service(SERVICE)["Spec"])


@pytest.mark.parametrize(
    ("mount", "labels", "source"),
    [
        (PARENT, {}, "jobs_queue-var-lib-db"),
        ({**PARENT, "target": "/var/lib/db/"}, {}, None),
        ({"type": "tmpfs", "target": "/var/lib/db"}, {}, ""),
        ({"type": "bind", "source": "/srv/db", "target": "/var/lib/db"}, {"metalswarm.pinned": "true"}, "/srv/db"),
        (PARENT, {"metalswarm.disposable": "/tmp, /var/lib/db"}, None),
        (PARENT, {"metalswarm.disposable": "true"}, None),
    ],
    ids=["parent", "volume", "tmpfs", "bind", "disposable", "all disposable"],
)
def test_only_a_mount_at_the_path_or_a_label_takes_the_place_of_the_volume(start, mount, labels, source):
    user = start("small")
    describe(user, ["/var/lib/db"], [mount], labels=labels)
    assert "anonymous" not in "".join(user.succeeds("up").warnings)
    assert mounted(user).get("/var/lib/db") == source


def test_a_new_image_adds_its_volumes_and_drops_none(start):
    user = start("small")
    service = describe(user, ())
    user.succeeds("up")
    user.world.declared |= {"queue:2": ["/data"], "queue:3": ["/state"]}
    service["image"] = "queue:2"
    user.succeeds("up")
    first = rows(user)
    service["image"] = "queue:3"
    user.succeeds("up")
    assert mounted(user) == {"/data": VOLUME, "/state": "jobs_queue-state"}
    assert rows(user) & first == first != 0


def test_a_volume_of_the_file_is_not_taken_for_another_path(start):
    user = start("small")
    describe(user, volumes=[{"type": "volume", "source": "queue-data", "target": "/uploads"}])
    user.simulation.stacks["jobs"]["volumes"] = {"queue-data": {}}
    user.succeeds("up")
    assert len({*mounted(user).values()}) == len(mounted(user)) == 2


def test_an_image_that_no_host_can_get_is_not_deployed(start):
    user = start("small")
    describe(user)
    user.world.registry = False
    assert "cannot get the image queue:1 of service jobs_queue" in user.fails("up")
    assert user.world.swarm.service(SERVICE) is None


@pytest.mark.parametrize("runs", [False, True], ids=["new", "running"])
def test_replicas_need_a_word_about_the_volume(start, runs):
    user = start("small")
    service = run_as_before(user, replicas=2)[0] if runs else describe(user, replicas=2)
    before = user.world.containers(SERVICE)
    errors = user.fails("up")
    assert "service jobs_queue has 2 replicas, and each new task would start with an empty volume at /data" in errors
    assert 'add `metalswarm.disposable: "/data"` to `deploy.labels` of queue' in errors
    assert user.world.containers(SERVICE) == before
    service["deploy"]["labels"] = {"metalswarm.disposable": "/data"}
    user.succeeds("up")
    assert (len(user.world.containers(SERVICE)), mounted(user)) == (2, {})


def test_each_task_of_a_global_service_keeps_the_data_of_its_host(start):
    user = start("small")
    _, directories = run_as_before(user, mode="global")
    user.succeeds("up")
    assert [one.mounts[VOLUME] for _, one in user.world.containers(SERVICE)] == directories
    assert not any(one.anonymous for _, one in user.world.containers(SERVICE))
    assert len(directories) == 3


@pytest.mark.parametrize(
    "steps", ["up", "up refresh", "daemon; up", "reboot web; up", "remove {}; up", "lose-state; up"]
)
def test_a_running_anonymous_volume_keeps_its_contents(start, steps):
    user = start("small")
    _, (directory,) = run_as_before(user, volumes=[PARENT])
    first = directory.rows
    outcome = user.succeeds(steps.format(user.db(SERVICE)[0].name))
    assert "left alone" not in outcome.output
    assert rows(user) & first == first != 0
    container = user.db(SERVICE)[1]
    user.succeeds("up refresh")
    user.simulation.stacks["jobs"]["services"]["queue"]["deploy"]["labels"] = {"team": "a"}
    user.succeeds("up")
    assert user.db(SERVICE)[1] is container, "the deployment writes the same mounts"
    assert user.simulation.status().good


def test_a_running_anonymous_volume_becomes_the_volume_that_the_file_has_got(start):
    user = start("small")
    service, (directory,) = run_as_before(user)
    service["volumes"] = [{**PARENT, "target": "/data"}]
    user.succeeds("up")
    assert user.db(SERVICE)[1].mounts["jobs_all"] is directory


@pytest.mark.parametrize("boundary", range(1, 25))
def test_a_killed_update_loses_nothing_of_a_running_anonymous_volume(start, boundary):
    user = start("small")
    _, (directory,) = run_as_before(user)
    user.play(f"daemon; up kill={boundary}")
    assert directory in user.db(SERVICE)[1].mounts.values(), "the service runs on with its data"
    user.succeeds("up")
    assert user.db(SERVICE)[1].mounts[VOLUME] is directory


def test_a_container_on_a_host_on_hold_is_not_replaced(start):
    user = start("small")
    service, _ = run_as_before(user)
    host, container = user.db(SERVICE)
    service["image"] = "queue:2"
    assert f"would lose its files in /data, because it runs on {host.name}" in user.fails(f"hold {host.name}; up")
    assert user.db(SERVICE)[1] is container


@pytest.mark.parametrize("keeps", ["named", "anonymous"])
def test_after_a_deployment_by_hand_the_user_chooses_between_the_two_volumes(start, keeps):
    user = start("small")
    describe(user)
    user.succeeds("up")
    home, named = user.db(SERVICE)[0], user.db(SERVICE)[1].mounts[VOLUME]
    user._names["b"] = "jobs"
    user.play("by-hand b")
    host, container = user.db(SERVICE)
    ((id_, anonymous),) = container.mounts.items()
    errors = user.is_refused("up refresh")
    assert f"cannot become volume {VOLUME}, which has other data on {home.name}" in errors
    consent = f"{host.name}/{id_[:12]}" if keeps == "named" else f"{home.name}/{VOLUME}"
    assert f"`limits.abandon: [{consent}]`" in errors
    user.simulation.fleet["limits"]["abandon"] = [consent]
    user.succeeds("up refresh")
    assert user.db(SERVICE)[1].mounts[VOLUME] is (named if keeps == "named" else anonymous)
    assert named in home.volumes[VOLUME].values(), "the named volume's data is set aside at most"


@pytest.mark.parametrize("edit", ["stack", "service", "volume"])
def test_a_new_name_does_not_start_the_service_empty(start, edit):
    user = start("small")
    service = describe(user)
    user.succeeds("up")
    (host, container), stacks = user.db(SERVICE), user.simulation.stacks
    name = {"stack": "work_queue", "service": "jobs_tasks", "volume": SERVICE}[edit]
    document = stacks.pop("jobs")
    stacks[name.partition("_")[0]] = {**document, "services": {name.partition("_")[2]: service}}
    if edit == "volume":
        service["volumes"] = [{**PARENT, "target": "/data"}]
    errors = user.is_refused("up")
    assert f"volume {VOLUME} on {host.name} would no longer be used, and service {name} would start empty" in errors
    assert f"mount a volume with `name: {VOLUME}` at /data" in errors
    assert user.db(SERVICE)[1] is container
    service["volumes"], document["volumes"]["all"] = [{**PARENT, "target": "/data"}], {"name": VOLUME}
    user.succeeds("up")
    assert user.db(name)[1].mounts[VOLUME] is host.volumes[VOLUME][DATA]


@pytest.mark.parametrize("target", ["/var/lib", "/backup"])
def test_a_volume_leaves_the_path_of_the_image_only_with_consent(start, target):
    user = start("small")
    service = describe(user, ["/var/lib/db"], [{**PARENT, "target": "/var/lib/db/"}])
    user.succeeds("up")
    (host, container), first = user.db(SERVICE), rows(user, "jobs_all")
    service["volumes"] = [{**PARENT, "target": target}]
    for _ in range(2):  # a refused update leaves nothing that lets the next one pass
        errors = user.fails("up")
        assert f"volume jobs_all on {host.name} has the files of /var/lib/db" in errors
        assert f"`limits.abandon: [{host.name}/jobs_all]`" in errors
        assert user.db(SERVICE)[1] is container
    user.simulation.fleet["limits"]["abandon"] = [f"{host.name}/jobs_all"]
    user.succeeds("up")
    assert mounted(user) == {target: "jobs_all", "/var/lib/db": "jobs_queue-var-lib-db"}
    assert rows(user, "jobs_all") & first == first != 0


@pytest.mark.parametrize("volumes", [[PARENT], []], ids=["parent", "no mount"])
def test_a_volume_does_not_leave_its_path_together_with_a_new_name(start, volumes):
    user = start("small")
    service = describe(user, ["/var/lib/db"], [{**PARENT, "target": "/var/lib/db"}])
    user.succeeds("up")
    container, mounts, stacks = user.db(SERVICE)[1], service["volumes"], user.simulation.stacks
    stacks["work"] = stacks.pop("jobs") | {"volumes": {"all": {"name": "jobs_all"}}}
    service["volumes"] = volumes
    errors = user.is_refused("up")
    assert "/var/lib/db, where the image of the new service work_queue may start empty" in errors
    assert "mount jobs_all at /var/lib/db in service queue of stack work" in errors
    assert user.db(SERVICE)[1] is container
    service["volumes"] = mounts
    user.succeeds("up")
    assert user.db("work_queue")[1].mounts["jobs_all"] is container.mounts["jobs_all"]


def test_the_volume_of_a_stopped_service_keeps_its_path_until_the_image_can_be_asked(start):
    user = start("small")
    service = describe(user, ["/var/lib/db"], [{**PARENT, "target": "/var/lib/db"}])
    user.succeeds("up")
    service["image"], service["deploy"]["replicas"], user.world.registry = "queue:2", 0, False
    user.succeeds("up")
    service["volumes"] = [PARENT]
    assert "cannot get the image queue:2" in user.fails("up")
    user.world.registry = True
    assert "has the files of /var/lib/db" in user.fails("up")
    assert mounted(user) == {"/var/lib/db": "jobs_all"}


def test_a_volume_may_leave_a_path_that_the_image_does_not_declare(start):
    user = start("small")
    service = describe(user, (), [{**PARENT, "target": "/var/lib/db"}])
    user.succeeds("up")
    service["volumes"] = [PARENT]
    user.succeeds("up")
    assert mounted(user) == {"/var/lib": "jobs_all"}


def test_the_volume_is_backed_up_and_restored_after_the_death_of_its_host(start):
    user = start("small")
    describe(user, placement={"constraints": [WEB, "node.hostname != n2"]})
    user.succeeds("backups n1 n2; up")
    home, saved = user.db(SERVICE)[0].name, rows(user)
    user.succeeds(f"timers; die {home}; heal {home}; up")
    assert user.db(SERVICE)[0].name != home
    assert rows(user) & saved == saved != 0


def test_a_job_finds_the_files_of_its_last_run(start):
    user = start("small")
    describe(user, mode="replicated-job", restart_policy={"condition": "none"})
    user.succeeds("up")
    assert mounted(user) == {"/data": VOLUME}
    assert f".volume.{VOLUME} " in json.dumps(user.world.swarm.service(SERVICE)["Spec"])


def test_a_stack_whose_image_is_asked_during_the_turn_of_another_is_bound_from_its_first_task(start):
    user = start("small")
    describe(user)
    user.world.on_change = lambda what: user.world.clock.spend(1) if "pull queue" in what else None
    user.succeeds("avoid a; up")
    assert f".volume.{VOLUME} " in json.dumps(user.db(SERVICE)[1].template["Placement"])
