"""Lines of a preview about volumes."""

import pytest

from metalswarm.compose.previews.changes import StacksUpdate
from metalswarm.compose.previews.plan import plan_stack
from metalswarm.compose.source import Source
from metalswarm.stored.volume_records import Known, count_data, digest_members, read_known, write_known
from metalswarm.volumes.previews.preview import VolumesUpdate
from tests.unit.small_fleet import document, small_fleet

WHAT, DOWN = "volume shop_data of service shop_db", "with downtime during the last part of the copy"


def plans(*constraints, **deploy):
    mount = {"type": "volume", "source": "data", "target": "/data"}
    db = {"volumes": [mount], "deploy": {"placement": {"constraints": [*constraints]}, **deploy}}
    source = Source("shop", {}, {}, secrets={"A": "tests-only-hunter2"})
    return {"shop": plan_stack(source, {"services": {"db": db}, "volumes": {"data": {}}}, b"s" * 32)}


@pytest.fixture
def lines(tmp_path):
    def lines(last=None, now=None, members="", abandon=(), n2=None, backups=None, **changes):
        old, wanted = small_fleet(tmp_path), document()
        wanted["clusters"]["blue"]["backup"] = {"volumes": backups}
        new = small_fleet(tmp_path, {**wanted, "limits": {"abandon": [*abandon]}}, n2=n2 or {})
        known = Known(members or digest_members(old, "blue"), {"shop_data": "n2"})
        stacks = StacksUpdate(last or plans(), now or last or plans())
        return [*VolumesUpdate(old, new, "blue", stacks, known, **changes).lines()]

    return lines


def test_changes_of_other_hosts_need_no_line(lines):
    assert lines(erased=["n1"], drained=["n1"]) == lines(members="other") == []


def test_a_restart_names_the_service_as_down(lines):
    assert lines(drained=["n2"]) == [
        "service shop_db will be down while n2 is drained, because its data stays there (shop_data)"
    ]


def test_a_reinstall_and_a_new_placement_name_the_move(lines):
    assert (
        lines(erased=["n2"]) == lines(now=plans("node.role == manager")) == [f"{WHAT} will move from n2 to n1, {DOWN}"]
    )


def test_after_a_killed_update_the_move_may_be_done_already(lines):
    (line,) = lines(erased=["n2"], killed=True)
    assert line == f"{WHAT} will move from n2 to n1, unless the last update has moved it, {DOWN}"
    assert (len(line.will), len(line.may)) == (0, 2)


def test_after_an_update_on_another_machine_it_says_may(lines):
    expected = [f"{WHAT} may move from n1, {DOWN}"]
    assert lines(members="other", erased=["n1"]) == lines(plans("node.role == manager"), erased=["n1"]) == expected


def test_a_lost_host_names_the_refusal_and_then_the_loss(lines):
    (line,) = lines(n2={"lost": True})
    assert line.startswith(f"{WHAT} cannot move from n2")
    assert line.endswith("To restore a backup, run `metalswarm heal n2`")
    assert "`limits.abandon: [n2/shop_data]`" in lines(n2={"lost": True}, backups="none")[0]
    assert lines(n2={"lost": True}, abandon=["n2/shop_data"]) == [f"{WHAT} on n2 WILL BE GIVEN UP (limits.abandon)"]


def test_more_replicas_end_the_binding(lines):
    assert lines(now=plans(replicas=2), erased=["n1"]) == [
        "volume shop_data is no longer bound to n2; tasks on other hosts start without its data",
        f"{WHAT} (several replicas) may have data on n1, which does not move",
    ]


def test_the_state_has_no_secret_of_a_constraint():
    assert "hunter2" not in str(plans("node.labels.a == tests-only-hunter2"))


def test_the_note_is_written_only_into_an_existing_data_folder(tmp_path):
    fleet, known = small_fleet(tmp_path), Known("x", {"data": "n2"}, unbound={"bind mount /srv": ("n1", "n2")})
    write_known(fleet, "blue", tmp_path, known)
    assert read_known(fleet, "blue", tmp_path) == Known()
    fleet.data(tmp_path).path.mkdir()
    write_known(fleet, "blue", tmp_path, known)
    assert count_data(fleet, tmp_path) == {"n1": 1, "n2": 2}


def test_data_is_named_on_a_host_that_a_failed_update_has_not_removed(lines):
    assert lines(members="other", overdue=["n3"]) == [f"{WHAT} may move from n3, {DOWN}"]
    assert lines(plans(replicas=2), overdue=["n3"])[-1] == (
        f"{WHAT} (several replicas) may have data on n3, which does not move"
    )


def test_pinned_services_on_two_hosts_are_not_promised_a_move(tmp_path):
    def pinned(**labels):
        service = {"deploy": {"labels": {"metalswarm.pinned": "true", **labels}}}
        return {"shop": plan_stack(Source("shop", {}), {"services": {"a": service, "b": service}}, b"s" * 32)}

    fleet = small_fleet(tmp_path)
    known = Known(digest_members(fleet, "blue"), {"shop_a.pinned": "n1", "shop_b.pinned": "n2"})
    stacks = StacksUpdate(pinned(), pinned(**{"metalswarm.stays-with": "shop_a.pinned"}))
    (line,) = VolumesUpdate(fleet, fleet, "blue", stacks, known).lines()
    assert "have directories on n1, n2, which do not move. The update refuses" in line


PIN = "shop_db.pinned"


@pytest.fixture
def pinned_lines(tmp_path):
    """Preview the reinstall of n2, which has the volume of a service that also has a pin."""

    def pinned_lines(pin_host, *abandon, **hosts):
        old = small_fleet(tmp_path)
        new = small_fleet(tmp_path, {**document(), "limits": {"abandon": [*abandon]}}, **hosts)
        stacks = StacksUpdate(*[plans(labels={"metalswarm.pinned": "true"})] * 2)
        known = Known(digest_members(old, "blue"), {"shop_data": "n2", PIN: pin_host})
        update = VolumesUpdate(old, new, "blue", stacks, known, erased=["n2"])
        return [line for line in update.lines() if "from n2" in line or "on n2 WILL" in line]

    return pinned_lines


def test_the_refusal_of_a_pin_does_not_advise_to_give_up_a_volume_that_can_move(pinned_lines):
    (line,) = pinned_lines("n2")
    assert line.startswith(f"volume {PIN} of service shop_db cannot move from n2: bind mounts do not move")
    assert f"`limits.abandon: [n2/{PIN}]`" in line


def test_a_volume_moves_beside_a_pin_that_is_given_up(pinned_lines):
    promised = {str(action) for line in pinned_lines("n2", f"n2/{PIN}") for action in line.will}
    assert promised == {f": give up volume {PIN}", ": move volume shop_data", ": outage shop_db"}


def test_a_volume_moves_to_the_host_of_its_pin_or_nowhere(pinned_lines):
    assert pinned_lines("n1")[-1] == f"{WHAT} will move from n2 to n1, {DOWN}"
    assert "will refuse" in pinned_lines("n1", n1={"hold": "repair"})[-1]
