import os

import pytest

from metalswarm.errors import HostError
from metalswarm.settings.data_folder import DataFolder
from metalswarm.stored.host_records import HostRecord, HostRecords


def test_a_line_comes_back_as_it_was_written(tmp_path):
    records = HostRecords(tmp_path / "deep" / "ledger")
    assert records.read("n1") is None
    records.write("n1", HostRecord(2))
    assert records.read("n1") == HostRecord(2, wipe=False)
    assert [path.name for path in (tmp_path / "deep" / "ledger").iterdir()] == ["n1.json"]


def test_what_the_state_knows_raises_what_is_known_here_and_never_lowers_it(tmp_path):
    records = HostRecords(tmp_path)
    records.note_installed("n1", 0)
    assert records.read("n1") is None
    records.note_installed("n1", 2)
    records.note_installed("n1", 1)
    assert records.read("n1") == HostRecord(2)


def test_an_install_that_has_not_shown_itself_does_not_count(tmp_path):
    records = HostRecords(tmp_path)
    records.note_boot("n1", "g2", installing=True)
    records.note_installed("n1", 2)
    assert records.read("n1") == HostRecord(0, armed="g2")


def test_a_broken_line_is_an_error_and_not_an_absent_one(tmp_path):
    (tmp_path / "n1.json").write_text('{"installed": 1')
    with pytest.raises(HostError, match="host record") as caught:
        HostRecords(tmp_path).read("n1")
    assert caught.value.host == "n1"
    assert "n1.json" in str(caught.value)


def test_forgetting_twice_is_fine(tmp_path):
    records = HostRecords(tmp_path)
    records.write("n1", HostRecord(1))
    records.forget("n1")
    records.forget("n1")
    assert records.read("n1") is None


def test_a_probe_is_noted_without_inventing_a_life(tmp_path):
    records = HostRecords(tmp_path)
    records.note_probe("n1")
    assert records.read("n1") == HostRecord(0, probing=True)
    records.note_boot("n1", "g1", installing=False)
    assert records.read("n1") is None
    records.write("n1", HostRecord(2, machine_id="abc"))
    records.note_probe("n1")
    records.note_boot("n1", "g2", installing=False)
    assert records.read("n1") == HostRecord(2, machine_id="abc")


def test_an_install_in_vain_is_remembered_beside_the_life_before(tmp_path):
    records = HostRecords(tmp_path)
    records.write("n1", HostRecord(1, machine_id="abc"))
    records.note_boot("n1", "g2", installing=True)
    records.note_missed("n1", "g2")
    assert records.read("n1") == HostRecord(1, machine_id="abc", armed="g2", missed="g2")
    records.note_boot("n1", "g3", installing=True)
    assert records.read("n1") == HostRecord(1, machine_id="abc", armed="g3"), (
        "another incarnation has not been waited for"
    )


def test_a_line_of_an_earlier_version_is_read(tmp_path):
    (tmp_path / "n1.json").write_text(
        '{"installed": 1, "wipe": false, "probing": false, "machine_id": "abc", "host_key": "ssh-ed25519 AAAA"}'
    )
    assert HostRecords(tmp_path).read("n1") == HostRecord(1, machine_id="abc", host_key="ssh-ed25519 AAAA")


def test_the_keys_that_a_command_pins_are_those_of_lives_that_stand(tmp_path):
    records = HostRecords(DataFolder.of(tmp_path, "shop/dev").records)
    records.write("n1", HostRecord(1, host_key="ssh-ed25519 AAAA"))
    records.write("n2", HostRecord(1, host_key="ssh-ed25519 BBBB", armed="g2"))
    records.write("n3", HostRecord(1))
    assert records.host_keys(["n1", "n2", "n3", "n4"]) == {"n1": "ssh-ed25519 AAAA"}
    assert (tmp_path / ".metalswarm" / "ledger" / "shop.dev").is_dir()


def test_a_line_that_cannot_be_read_or_written_is_an_error_of_its_host_with_path_and_cure(tmp_path):
    records = HostRecords(tmp_path / "ledger")
    records.write("n2", HostRecord(1, host_key="ssh-ed25519 AAAA"))
    (tmp_path / "ledger" / "n1.json").mkdir()
    for act in (lambda: records.read("n1"), lambda: records.write("n1", HostRecord(1))):
        with pytest.raises(HostError) as caught:
            act()
        assert caught.value.host == "n1"
        assert "n1.json" in f"{caught.value.seen}"
        assert f"uid {os.geteuid()}" in f"{caught.value.next_step}"


def test_one_line_that_cannot_be_read_hides_no_other_key_and_no_other_key_is_taken_for_it(tmp_path):
    records = HostRecords(tmp_path)
    records.write("n2", HostRecord(1, host_key="ssh-ed25519 AAAA"))
    (tmp_path / "n1.json").mkdir()
    (tmp_path / "n3.json").write_text("{")
    keys = records.host_keys(["n1", "n2", "n3", "n4"])
    assert (keys.get("n2"), keys.get("n4")) == ("ssh-ed25519 AAAA", None)
    for host in ("n1", "n3"):
        with pytest.raises(HostError, match="cannot be read"):
            keys.get(host)


def test_a_host_that_another_workstation_has_reinstalled_has_the_key_in_the_state(tmp_path):
    records = HostRecords(tmp_path)
    records.write("n1", HostRecord(1, host_key="ssh-ed25519 OLD"))
    records.write("n2", HostRecord(1, host_key="ssh-ed25519 OLD", armed="g2", missed="g2"))
    (tmp_path / "n3.json").write_text("{")
    saved = dict.fromkeys(("n1", "n2", "n3"), "ssh-ed25519 NEW")
    assert records.host_keys(["n1", "n2", "n3"], saved) == saved
    assert records.host_keys(["n3"], saved).get("n3") == "ssh-ed25519 NEW"


def test_a_host_that_a_killed_run_has_reinstalled_has_the_key_in_its_record(tmp_path):
    """Its two reinstalls are not in the state."""
    records, saved = HostRecords(tmp_path), {"n1": "ssh-ed25519 A"}
    for key in ("ssh-ed25519 A", "ssh-ed25519 B", "ssh-ed25519 C"):
        records.write("n1", HostRecord(1, host_key=key).after(records.read("n1")))
    assert records.host_keys(["n1"], saved) == {"n1": "ssh-ed25519 C"}
    records.note_boot("n1", "g2", installing=True)
    assert records.host_keys(["n1"], saved) == {}, "the host is being installed, so any key may come"
    assert records.installing(["n1"], saved) == records.installing(["n1"]) == ("n1",)
    by_another_workstation = {"n1": "ssh-ed25519 D"}
    assert records.host_keys(["n1"], by_another_workstation) == by_another_workstation
    assert records.installing(["n1"], by_another_workstation) == ()
