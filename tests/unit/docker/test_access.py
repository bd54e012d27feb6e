from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from metalswarm.docker.access import api_access
from metalswarm.errors import SettingsError
from metalswarm.pki.authority import Authority
from tests.unit.small_fleet import document, small_fleet

SEED = b"s" * 32
SUMMER, WINTER, NEXT = (datetime(*day, tzinfo=UTC) for day in ((2026, 7, 1), (2026, 12, 31), (2027, 1, 1)))


def test_the_access_is_the_same_in_every_run_of_a_year_and_valid_for_one_more(tmp_path) -> None:
    fleet = small_fleet(tmp_path)
    first, later, renewed = (api_access(fleet, fleet.clusters["blue"], SEED, now=now) for now in (SUMMER, WINTER, NEXT))
    assert first == later
    assert (renewed.host, renewed.authorities) == (first.host, first.authorities)
    assert renewed.certificate != first.certificate
    assert renewed.key != first.key
    made = x509.load_pem_x509_certificate(first.certificate.encode())
    key = serialization.load_pem_private_key(first.key.encode(), None)
    assert Authority.of(SEED, "blue").issued(made)
    assert made.public_key() == key.public_key()
    assert made.not_valid_before_utc <= datetime(2026, 1, 1, tzinfo=UTC)
    assert made.not_valid_after_utc >= datetime(2028, 1, 1, tzinfo=UTC)


def test_the_key_is_in_no_traceback(tmp_path) -> None:
    fleet = small_fleet(tmp_path)
    assert "PRIVATE KEY" not in repr(api_access(fleet, fleet.clusters["blue"], SEED, now=SUMMER))


def test_the_first_manager_in_service_is_asked(tmp_path) -> None:
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n3"]
    wanted["pools"]["core"]["hosts"].append("n3")
    del wanted["pools"]["engines"]
    wanted["hosts"] = {"n1": {"hold": "RMA"}}
    fleet = small_fleet(tmp_path, wanted)
    assert api_access(fleet, fleet.clusters["blue"], SEED, now=SUMMER).host == "tcp://10.0.0.2:2475"
    wanted["hosts"] = {name: {"hold": "RMA"} for name in ("n1", "n2", "n3")}
    fleet = small_fleet(tmp_path, wanted)
    with pytest.raises(SettingsError, match="none offers the Docker API"):
        api_access(fleet, fleet.clusters["blue"], SEED, now=SUMMER)
