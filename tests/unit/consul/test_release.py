"""A cluster gets the built-in Consul release without a setting, and changes its release only as Consul supports."""

import re
from pathlib import Path

import pytest
import yaml

from metalswarm.cluster.fleet_plan import NO_HOSTS, FleetPlan, unsupported_consul
from metalswarm.consul.spec import MemberSpec
from metalswarm.settings.codec import encode
from metalswarm.settings.spec import Fleet
from tests.unit.small_fleet import document, small_fleet


def with_consul(folder: Path, version: str | None) -> Fleet:
    """Return the settings as the state has them. None leaves out the key."""
    wanted = document()
    if version:
        wanted["consul"]["version"] = version
    else:
        del wanted["consul"]
    return FleetPlan.of(small_fleet(folder, wanted)).fleet


def test_the_state_names_the_built_in_release_so_that_a_newer_one_is_a_change(tmp_path: Path) -> None:
    stored = encode(MemberSpec.of(with_consul(tmp_path, None), "n1"))["artifact"]
    assert stored["version"] == "2.1.0"
    assert stored["url"] == "https://releases.hashicorp.com/consul/2.1.0/consul_2.1.0_linux_amd64.zip"
    assert stored["sha256"] == "a9c9cdf1ed93bd29a9671b02e5433131f3f777bab16c076fcef712a2820bfe33"


@pytest.mark.parametrize(
    ("old", "new"),
    [("1.22.7", None), ("2.0.4", None), (None, None), ("1.15.4", "1.17.0"), ("1.21.7", "2.0.4"), ("1.16.0", "1.15.4")],
)
def test_supported_changes_pass(tmp_path: Path, old: str | None, new: str | None) -> None:
    assert not list(unsupported_consul(with_consul(tmp_path, old), with_consul(tmp_path, new)))
    assert not list(unsupported_consul(NO_HOSTS, with_consul(tmp_path, new)))


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("1.15.4", None, "first to a release of 1.17"),
        ("1.21.7", None, "first to a release of 2.0"),
        ("1.15.4", "1.18.0", "at most 2 major releases"),
        ("2.1.1", None, "that is a downgrade"),
    ],
)
def test_other_changes_are_refused_with_the_edit_that_keeps_the_release(
    tmp_path: Path, old: str, new: str | None, said: str
) -> None:
    running = with_consul(tmp_path, old)
    (refusal,) = unsupported_consul(running, with_consul(tmp_path, new))
    assert said in refusal
    (edit,) = re.findall(r"set `([^`]+)`", refusal)
    assert small_fleet(tmp_path, document() | yaml.safe_load(edit)).consul == running.consul
