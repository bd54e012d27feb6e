"""Every managed engine has limits for logs, images and open files, unless the settings say otherwise."""

import json
from pathlib import Path
from typing import Any

import pytest

from metalswarm.docker.config import daemon_json, foreign_keys
from metalswarm.docker.limits import with_limits
from metalswarm.docker.spec import EngineSpec
from metalswarm.errors import SettingsError
from metalswarm.settings.codec import encode
from tests.unit.small_fleet import document, small_fleet

OPEN_FILES = {"nofile": {"Name": "nofile", "Soft": 1048576, "Hard": 1048576}}
LIMITS = {"log-driver": "local", "default-ulimits": OPEN_FILES}
ROTATION = {"max-size": "20m", "max-file": "5"}
PROCESSES = {"nproc": {"Name": "nproc", "Soft": 512, "Hard": 512}}


def stored(root: Path, docker: dict[str, Any], **pool: Any) -> dict[str, Any]:
    """Return the inputs of n1's engine."""
    wanted = document() | {"docker": docker}
    next(one for one in wanted["pools"].values() if "n1" in one["hosts"]).update(pool)
    return dict(encode(EngineSpec.of(small_fleet(root, wanted), "n1")))


def test_the_limits_are_stored_so_that_an_engine_without_them_differs(tmp_path: Path) -> None:
    inputs = stored(tmp_path, {})
    assert (inputs["daemon"], inputs["keep_images"]) == (LIMITS, 3)


def test_keys_that_repeat_the_defaults_change_nothing(tmp_path: Path) -> None:
    written = {"daemon": LIMITS, "keep_images": 3, "refuse_host_certificates": True}
    assert stored(tmp_path, written) == stored(tmp_path, {})


def test_a_kept_engine_gets_no_limit(tmp_path: Path) -> None:
    assert stored(tmp_path, {}, engine="keep", generation=0).keys().isdisjoint({"daemon", "keep_images"})


def test_each_limit_can_be_turned_off(tmp_path: Path) -> None:
    off = {"log-opts": {}, "default-ulimits": {}}
    inputs = stored(tmp_path, {"daemon": off, "keep_images": "all"})
    assert (inputs["daemon"], inputs.get("keep_images")) == (off, None)


@pytest.mark.parametrize(
    ("docker", "refusal"),
    [
        ({"keep_images": 0}, "allowed: 1 or more, or `all`"),
        ({"keep_images": False}, "allowed: 1 or more, or `all`"),
    ],
)
def test_bad_values_are_refused(tmp_path: Path, docker: dict[str, Any], refusal: str) -> None:
    with pytest.raises(SettingsError, match=refusal):
        stored(tmp_path, docker)


@pytest.mark.parametrize(
    ("own", "added"),
    [
        ({"log-driver": "journald"}, {}),
        ({"log-driver": "syslog", "log-opts": {"tag": "a"}}, {}),
        ({"log-driver": "local", "log-opts": {"max-size": "1m"}}, {}),
        ({"log-opts": {"max-size": "1g"}}, {}),
        ({"log-driver": "json-file"}, {"log-opts": ROTATION}),
        ({"log-opts": {"tag": "a", "max-file": "9"}}, {"log-opts": ROTATION | {"tag": "a", "max-file": "9"}}),
    ],
)
def test_the_users_log_settings_win_and_get_only_options_that_their_driver_has(own, added) -> None:
    assert with_limits(own) == {"default-ulimits": OPEN_FILES} | own | added


def test_the_users_ulimits_win_one_by_one() -> None:
    own = {"nofile": {"Name": "nofile", "Soft": 9, "Hard": 9}}
    assert with_limits({"default-ulimits": own})["default-ulimits"] == own
    assert with_limits({"default-ulimits": PROCESSES})["default-ulimits"] == OPEN_FILES | PROCESSES


def test_an_adopted_engine_is_taken_over_once_the_settings_have_its_keys() -> None:
    own = {"log-driver": "json-file", "log-opts": {"tag": "a"}, "default-ulimits": PROCESSES}

    def lost(settings: dict[str, Any]) -> list[str]:
        return foreign_keys(json.dumps(own), None, daemon_json(with_limits(settings), host="n1", in_swarm=True))

    assert lost({}) == sorted(own)
    assert lost(own) == []
