from metalswarm.runtime.provider.process import process
from metalswarm.stored.host_records import HostRecord


def test_the_key_of_the_present_life_is_the_one_that_counts(monkeypatch):
    pins: dict[str, str] = {}
    monkeypatch.setattr(process, "_pins", pins)
    process.learn_host_key("n1", "ssh-ed25519 OLD", current=False)
    assert pins == {"n1": "ssh-ed25519 OLD"}
    process.learn_host_key("n1", "ssh-ed25519 NEW", current=True)
    process.learn_host_key("n1", "ssh-ed25519 OLD", current=False)
    assert pins == {"n1": "ssh-ed25519 NEW"}


def test_nothing_is_learned_from_a_key_that_is_missing_or_unknown(monkeypatch):
    pins: dict[str, str] = {}
    monkeypatch.setattr(process, "_pins", pins)
    for nothing in (None, "", object()):
        process.learn_host_key("n1", nothing, current=True)
    assert pins == {}


def test_a_system_is_outlived_when_an_install_for_another_life_has_begun(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    records = process.records("shop/prod")

    def outlived(incarnation):
        return process.outlived("shop/prod", "n5", incarnation)

    assert not outlived("g1"), "nothing is known of the host here"
    records.write("n5", HostRecord(1))
    assert not outlived("g1")
    assert not outlived("g1-free")
    records.note_boot("n5", "g2", installing=True)
    assert outlived("g1"), "the install for g2 was armed after all of g1 was taken down"
    assert not outlived("g2")
    records.write("n5", HostRecord(2))
    assert outlived("g1")
    assert not outlived("g2")
    assert not outlived("")


def test_records_that_are_older_than_the_state_prove_no_installation(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    records = process.records("shop/prod")
    records.write("n5", HostRecord(1, host_key="ssh-ed25519 OLD"))
    records.note_boot("n5", "g2", installing=True)
    assert process.outlived("shop/prod", "n5", "g1", "ssh-ed25519 OLD")
    assert not process.outlived("shop/prod", "n5", "g3", "ssh-ed25519 NEW"), "another workstation has installed it"
