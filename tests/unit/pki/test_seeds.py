"""A later seed replaces every secret, and keeps IDs and old files."""

import base64
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from metalswarm.consul.plan import candidates, lowered, raised
from metalswarm.docker.access import api_access
from metalswarm.errors import SettingsError
from metalswarm.pki.authority import Authority, trusted
from metalswarm.pki.certificates import foreign_namesake
from metalswarm.pki.secrets import ClusterSecrets
from metalswarm.settings.secrets.credentials import Credentials, secret_names
from metalswarm.settings.secrets.seeds import rotation_number
from metalswarm.settings.sections.swarm import Identity
from metalswarm.swarm.supervision.maintain import revoke_restored_tokens
from metalswarm.wait import Run
from tests.unit.small_fleet import document, small_fleet

A, B, C = (bytes([value]) * 32 for value in (1, 2, 3))
SECOND = rotation_number(1, 2)


@pytest.fixture
def fleet(tmp_path):
    return small_fleet(tmp_path, {**document(), "seed_number": 2})


def test_every_secret_depends_on_the_new_seed_alone_and_the_uuid_stays(fleet):
    cluster = fleet.clusters["blue"]

    def secrets(*seeds):
        made = ClusterSecrets.derive(seeds, "blue", cluster.identity)
        access = api_access(fleet, cluster, seeds, now=datetime.now(UTC))
        tokens = (made.management_token, made.agent_token("n1"), made.swarm_token("n1"))
        return {made.gossip_key, *tokens, access.key, *access.authorities.split("-----\n-----")}

    assert secrets(A, B) == secrets(C, B)
    assert not secrets(A, B) & secrets(A, C)
    uuid = ClusterSecrets.derive(A, "blue", Identity()).uuid
    assert ClusterSecrets.derive((A, B), "blue", cluster.identity).uuid == uuid


@pytest.mark.parametrize("cluster", ["blue", "b" * 47])
def test_a_host_accepts_the_ca_of_the_new_seed_and_then_no_other(cluster):
    new = Authority.of((A, B), cluster, SECOND)
    assert not foreign_namesake(trusted(A, cluster, 1) + trusted((A, B), cluster, SECOND), new)
    assert foreign_namesake(trusted((A, C), cluster, SECOND), new)


def test_the_numbers_of_all_seeds_may_be_in_use_and_none_may_decrease():
    assert candidates(SECOND + 1) == (SECOND + 1, SECOND, 2, 1)
    assert lowered({"ca": 2, "acl": 1}, {"ca": SECOND, "acl": SECOND}) == ("ca",)
    assert raised({}, {"ca": SECOND}) == ("rotates ca: 1 -> 1 of seed 2",)


@pytest.mark.parametrize(
    ("second", "said"), [(None, "is missing"), (A, "is the same as an earlier"), (b"x", "is not a")]
)
def test_a_wrong_seed_is_refused_before_any_change(fleet, second, said):
    given = {"seed": A, "seed-2": second, "seed-3": C}
    config = {f"metalswarm:{name}": base64.b64encode(seed).decode() for name, seed in given.items() if seed}
    credentials = Credentials.from_config(config, {})
    with pytest.raises(SettingsError, match=f"metalswarm:seed-2: {said}"):
        credentials.check(secret_names(fleet))
    with pytest.raises(SettingsError, match=f"metalswarm:seed-2: {said}"):
        Authority.of(credentials.seeds(), "blue", SECOND)


@pytest.mark.parametrize(
    "rotated", [(), ("metalswarm.ca",), ("metalswarm.join",), ("metalswarm.ca", "metalswarm.join")]
)
def test_a_restored_swarm_gets_new_join_tokens_unless_its_backup_has_all_rotations(fleet, rotated):
    labels = dict.fromkeys(rotated, str(SECOND)) | {"own": "kept"}
    api = Mock(**{"swarm.return_value": {"Version": {"Index": 7}, "Spec": {"Name": "default", "Labels": labels}}})
    api.swarm_labels.return_value = labels
    is_revoked = revoke_restored_tokens(api, fleet.clusters["blue"].identity, Run().deadline(5))
    assert is_revoked == api.swarm_update.called == (len(rotated) < 2)
    if is_revoked:
        spec = {"Name": "default", "Labels": labels | {"metalswarm.join": str(SECOND)}}
        api.swarm_update.assert_called_once_with(7, spec, rotate_tokens=True)
