"""Names in Docker that follow the content."""

from metalswarm.compose.syntax.names import config_name, secret_name, volume_name

SEED = bytes(range(32))


def test_objects_of_released_versions_keep_their_names() -> None:
    assert secret_name("db-password", b"hunter2", SEED) == "db-password-77a821975c"
    assert config_name("motd", b"hello") == "motd-2cf24dba5f"
    nfs = {"type": "nfs", "o": "addr=10.77.9.1,nfsvers=4.2", "device": ":/export/media"}
    assert volume_name("media", "local", nfs) == "media-664c909962"


def test_another_value_is_another_name_that_nobody_can_guess_without_the_seed() -> None:
    names = {secret_name("db", b"one", SEED), secret_name("db", b"two", SEED), secret_name("db", b"one", SEED[1:])}
    assert len(names) == 3


def test_names_fit_into_docker() -> None:
    assert len(config_name("a" * 100, b"text")) == 64


def test_a_volume_keeps_its_name_if_its_driver_finds_the_data_by_the_name() -> None:
    assert volume_name("media", "local", {}) == "media"
    assert volume_name("media", "rexray", {"size": "1"}) == "media"
