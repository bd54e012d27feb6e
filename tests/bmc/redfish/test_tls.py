"""TLS of old BMCs: outdated ciphers need a pinned certificate, and no error calls them silence."""

import ssl
from dataclasses import replace
from typing import Any

import pytest

from lab.redfish.http import Certificate, make_certificate
from metalswarm.bmc.interface import Power
from metalswarm.errors import BmcError, BmcFault
from metalswarm.wait import Run

OLD = [
    {"ciphers": "AES256-GCM-SHA384"},
    {"ciphers": "AES256-SHA"},
    {"ciphers": "ECDHE-RSA-AES256-SHA"},
    {"ciphers": "AES128-SHA", "newest": ssl.TLSVersion.TLSv1},
]


@pytest.fixture(scope="module")
def small_key(tmp_path_factory: pytest.TempPathFactory) -> Certificate:
    """An RSA key of 1024 bits, as old firmware makes them."""
    return make_certificate(tmp_path_factory.mktemp("bmc") / "rsa.pem", "127.0.0.1", rsa_bits=1024)


@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1 is deprecated")
@pytest.mark.parametrize("tls", OLD)
def test_a_pinned_bmc_is_reached_with_the_ciphers_it_has(
    redfish: Any, at: Any, make_pool: Any, small_key: Certificate, tls: dict[str, Any]
) -> None:
    responder = redfish(certificate=replace(small_key, **tls))
    address = at(responder, fingerprint=small_key.fingerprint)
    with make_pool().open(address, deadline=Run().deadline(60)) as bmc:
        assert bmc.power() is Power.OFF


@pytest.mark.parametrize("ca", [True, False])
def test_an_outdated_cipher_is_named_at_once_with_the_fingerprint_to_pin(
    redfish: Any, at: Any, make_pool: Any, tmp_path: Any, monkeypatch: Any, ca: bool
) -> None:
    certificate = make_certificate(tmp_path / "rsa.pem", "127.0.0.1", rsa_bits=2048)
    responder = redfish(certificate=replace(certificate, ciphers="AES256-SHA"))
    default = ssl.create_default_context

    def strict(**options: Any) -> ssl.SSLContext:
        """Refuse the cipher, as most builds of Python do. Debian's follows the system's policy, which allows it."""
        context = default(**options)
        context.set_ciphers("ECDH+AESGCM")
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    how = {"ca": str(certificate.pem)} if ca else {"fingerprint": ""}
    error = refused(make_pool(), at(responder, **how))
    assert error.fault is BmcFault.CERTIFICATE
    assert "(AES256-SHA, TLSv1.2)" in error.what
    assert certificate.fingerprint in error.next_step
    assert responder.log == [], "no password was sent"


def test_a_bmc_without_a_common_cipher_is_neither_silent_nor_restarting(
    redfish: Any, at: Any, make_pool: Any, small_key: Certificate
) -> None:
    """Its certificate has an RSA key, and its cipher needs another one."""
    responder = redfish(certificate=replace(small_key, ciphers="ECDHE-ECDSA-AES256-SHA"))
    error = refused(make_pool(), at(responder, fingerprint=small_key.fingerprint))
    assert error.fault is BmcFault.SUITE
    assert "handshake failure" in error.seen
    assert "protocol: ipmi" in error.next_step


def refused(pool: Any, address: Any) -> BmcError:
    with pytest.raises(BmcError) as caught, pool.open(address, deadline=Run().deadline(60)):
        pytest.fail("opened")
    assert len(caught.value.tried) == 1, "one attempt, whatever the deadline"
    return caught.value
