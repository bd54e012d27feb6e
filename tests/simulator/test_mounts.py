"""Data that is mounted in less common ways is protected too: pinned, shared, external, or copied by hand."""

import copy

import pytest

from tests.simulator import docker
from tests.simulator.edits import WEB
from tests.simulator.simulation import database
from tests.simulator.test_guards import VOLUME
from tests.simulator.test_guards import start as start  # the fixture


def pin_wiki(user):
    deploy = {"replicas": 1, "labels": {"metalswarm.pinned": "true"}, "placement": {"constraints": [WEB]}}
    wiki = {
        "image": "wiki:1",
        "volumes": [{"type": "bind", "source": "/srv/wiki", "target": "/data"}],
        "deploy": deploy,
    }
    user.simulation.stacks["docs"] = {"services": {"wiki": wiki}}
    user.succeeds("up")
    return user.db("docs_wiki")[0].name


def test_a_pinned_host_is_not_erased_after_a_lost_state(start):
    user = start("small")
    host = pin_wiki(user)
    assert f"{host}/docs_wiki.pinned" in user.is_refused(f"lose-state; reinstall {host}; up")
    assert user.world.hosts[host].system == 1


def test_a_swarm_without_the_binding_finds_the_pinned_host(start):
    user = start("small")
    host = pin_wiki(user)
    document = user.simulation.stacks.pop("docs")
    user.succeeds("up")
    del user.world.swarm.spec["Labels"]["metalswarm.volume.docs_wiki.pinned"]
    user.simulation.stacks |= {"docs": document, "accounts": database(WEB)}
    user.succeeds("up")
    assert user.db("docs_wiki")[0].name == host


@pytest.mark.parametrize("steps", ["up", "daemon; up", "reboot web; up"])
@pytest.mark.parametrize("home", ["n2", "n3", "n4"])
def test_a_running_service_is_pinned_to_the_host_of_its_directory(start, home, steps):
    """Release 0.6 has pinned no such service by default, and its upgrade restarts Docker."""
    user = start("small")
    placement = {"constraints": [WEB, f"node.hostname == {home}"]}
    deploy = {"replicas": 1, "labels": {"metalswarm.pinned": "false"}, "placement": placement}
    mount = {"type": "bind", "source": "/srv/wiki", "target": "/data"}
    user.simulation.stacks["docs"] = {"services": {"wiki": {"image": "wiki:1", "volumes": [mount], "deploy": deploy}}}
    user.succeeds("up")
    placement["constraints"] = [WEB]
    user.succeeds("up")
    hosts = set()
    user.world.on_change = lambda _: hosts.update(host.name for host, _ in user.world.containers("docs_wiki"))
    del deploy["labels"]
    user.succeeds(steps)
    assert hosts == {user.db("docs_wiki")[0].name} == {home}
    assert user.simulation.status().good


def test_the_preview_warns_of_a_renamed_pinned_service(start):
    user = start("small")
    pin_wiki(user)
    user.simulation.stacks["wiki"] = user.simulation.stacks.pop("docs")
    lines = user.simulation.up(preview=True).report.lines
    assert any("pinned service wiki_wiki is new, so it STARTS EMPTY" in line for line in lines)


@pytest.mark.parametrize("deploy", [{"mode": "global"}, {"replicas": 2}], ids=["global", "replicas"])
def test_a_reader_on_other_hosts_hides_no_diverged_copy(start, deploy):
    user = start("small")
    mount = {"type": "volume", "source": "data", "target": "/data", "read_only": True}
    user.simulation.stacks["shop"]["services"]["reader"] = {"image": "web:1", "volumes": [mount], "deploy": deploy}
    user.succeeds("up")
    assert "has different copies" in user.is_refused("by-hand a; off @a; repair; up refresh")


def test_a_disposable_volume_of_the_same_name_gives_up_no_bound_one(start):
    user = start("small")
    cache = user.simulation.stacks["cache"] = database("node.hostname == n4")
    cache["services"]["db"]["deploy"] = {"mode": "global", "placement": {"constraints": ["node.hostname == n4"]}}
    cache["volumes"]["data"] = {"name": VOLUME, "labels": {"metalswarm.disposable": "true"}}
    user.succeeds("up")
    assert f"n2/{VOLUME}" in user.is_refused("lose-state; reinstall n2; up")


def test_an_external_volume_on_a_local_device_is_named_before_its_host_is_erased(start):
    user = start("small")
    made = {"Name": "pg", "DriverOpts": {"type": "none", "o": "bind", "device": "/srv/pg"}}
    docker.answer(user.world, user.world.hosts["n3"], "POST", "/volumes/create", {}, made)
    document = user.simulation.stacks["crm"] = database("node.hostname == n3")
    document["volumes"]["data"] = {"external": True, "name": "pg"}
    assert "volume pg on /srv/pg of service crm_db" in "\n".join(user.succeeds("up").warnings)
    user.play("reinstall n3")
    lines = user.simulation.up(preview=True).report.lines
    assert any("volume pg on /srv/pg of service crm_db has data on n3, which DOES NOT MOVE" in one for one in lines)


def test_a_service_does_not_start_empty_while_the_chosen_older_copy_is_silent(start):
    user = start("small")
    old = user.db()[0].name
    user.succeeds("avoid a; up; place a web; up")
    new = user.db()[0].name
    user.play("replicas a 0; up; delete-volume a; replicas a 1")
    user.simulation.fleet["limits"].update(
        abandon=[f"{new}/{VOLUME}", f"{old}/{VOLUME}"], fall_back=[f"{old}/{VOLUME}"]
    )
    assert f"cannot continue with an older copy on {old}" in user.is_refused(f"cut {old}; up")
    assert not user.world.containers("shop_db")


def test_a_copy_of_the_data_directory_made_by_hand_is_an_older_copy(start):
    user = start("small")
    directories = user.db()[0].volumes[VOLUME]
    directories["_data-backup"] = copy.deepcopy(directories["_data"])
    directories["_data-backup"].marker = ""
    user.succeeds("avoid a; up; prune")
    assert user.simulation.status().good
    assert {one.copy.directory: one.state for one in user.simulation.list_volumes().copies}["_data-backup"] == "older"


@pytest.mark.parametrize("edit", [{"driver": "rexray"}, {"driver_opts": {"type": "nfs", "device": ":/shop"}}])
@pytest.mark.parametrize("steps", ["up", "lose-state; up", "release 0.2; up", "cut @a; up"])
def test_a_bound_volume_gets_no_other_driver_or_options(start, edit, steps):
    user = start("small")
    before = user.db()
    user.simulation.stacks["shop"]["volumes"]["data"] = edit
    assert f"Docker would ignore them on {before[0].name}" in user.is_refused(steps)
    assert user.db() == before


def test_a_volume_that_became_disposable_does_not_keep_its_host(start):
    user = start("small")
    user.succeeds("place a n2; disposable a; up; remove-stack a; up")
    user.world.ledger.owed.clear()  # the label is the consent
    user.succeeds("remove n2; up")


@pytest.mark.parametrize("mount", [{"type": "volume", "source": "data"}, {"type": "bind", "source": "/srv/shop"}])
def test_a_second_replica_neither_shares_nor_splits_the_files_unasked(start, mount):
    user = start("small")
    before, service = user.db(), user.simulation.stacks["shop"]["services"]["db"]
    service["volumes"], service["deploy"]["replicas"] = [{**mount, "target": "/data"}], 2
    assert "the replicas would write the same files, or split them" in user.fails("up")
    assert user.db() == before


def test_the_volume_that_a_replica_has_on_its_host_is_erased_only_with_consent(start):
    user = start("small")
    user.succeeds("replicas a 2; up")
    host, _ = user.world.containers("shop_db")[0]
    assert f"`limits.abandon: [{host.name}/{VOLUME}]`" in user.is_refused(f"reinstall {host.name}; up")
    assert host.system == 1
    user.succeeds(f"abandon {host.name} a; up")
    assert host.system == 2


def test_a_renamed_pinned_service_needs_the_host_of_its_directory(start):
    user = start("small")
    host = pin_wiki(user)
    wiki = user.simulation.stacks["wiki"] = user.simulation.stacks.pop("docs")
    assert f"add the constraint `node.hostname == {host}` to service wiki of stack wiki" in user.is_refused("up")
    wiki["services"]["wiki"]["deploy"]["placement"]["constraints"] = [f"node.hostname == {host}"]
    user.succeeds("up")
    assert user.db("wiki_wiki")[0].name == host


@pytest.mark.parametrize("labels", [{}, {"metalswarm.pinned": "true"}], ids=["unpinned", "still pinned"])
def test_a_pinned_directory_leaves_the_path_of_the_image_only_with_consent(start, labels):
    user = start("small")
    user.world.declared["wiki:1"] = ["/data"]
    host = pin_wiki(user)
    container, wiki = user.db("docs_wiki")[1], user.simulation.stacks["docs"]["services"]["wiki"]
    wiki["volumes"], wiki["deploy"]["labels"] = [], labels
    for _ in range(2):  # a refused update leaves nothing that lets the next one pass
        errors = user.fails("up")
        assert "to keep the data, mount /srv/wiki at /data in service wiki of stack docs" in errors
        assert f"`limits.abandon: [{host}/docs_wiki.pinned]`" in errors
        assert user.db("docs_wiki")[1] is container
    user.simulation.fleet["limits"]["abandon"] = [f"{host}/docs_wiki.pinned"]
    user.succeeds("up")
    assert "docs_wiki-data" in user.db("docs_wiki")[1].mounts


@pytest.mark.parametrize("steps", ["up", "daemon; up"])
@pytest.mark.parametrize(
    ("edit", "named"),
    [({"replicas": 0}, "HOST"), ({"mode": "replicated-job", "restart_policy": {"condition": "none"}}, "n4")],
    ids=["stopped", "job"],
)
def test_a_service_that_does_not_run_is_not_pinned_to_just_any_host(start, edit, named, steps):
    user = start("small")
    placement = {"constraints": ["node.hostname == n4"]}
    deploy = {"labels": {"metalswarm.pinned": "false"}, "placement": placement, **edit}
    mount = {"type": "bind", "source": "/srv/wiki", "target": "/data"}
    user.simulation.stacks["docs"] = {"services": {"wiki": {"image": "wiki:1", "volumes": [mount], "deploy": deploy}}}
    user.succeeds("up")
    del deploy["labels"]
    placement["constraints"] = [WEB]
    for again in (steps, "up"):  # a refused update leaves nothing that lets the next one pass
        errors = user.is_refused(again)
        assert "service docs_wiki would be pinned to any host" in errors
        assert f"add the constraint `node.hostname == {named}` to service wiki of stack docs" in errors
    placement["constraints"] = ["node.hostname == n4"]
    user.succeeds("up")
    assert user.world.swarm.spec["Labels"]["metalswarm.volume.docs_wiki.pinned"].startswith('{"host": "n4"')


def test_a_service_that_gets_a_new_name_with_its_first_pin_needs_the_host_of_its_directory(start):
    user = start("small")
    deploy = {"replicas": 1, "labels": {"metalswarm.pinned": "false"}, "placement": {"constraints": [WEB]}}
    mount = {"type": "bind", "source": "/srv/wiki", "target": "/data"}
    user.simulation.stacks["docs"] = {"services": {"wiki": {"image": "wiki:1", "volumes": [mount], "deploy": deploy}}}
    user.succeeds("up")
    del deploy["labels"]
    user.simulation.stacks["wiki"] = user.simulation.stacks.pop("docs")
    assert f"`node.hostname == {user.db('docs_wiki')[0].name}` to service wiki of stack wiki" in user.is_refused("up")
