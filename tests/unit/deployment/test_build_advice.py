"""The next step after a failed build names the cause. `test_builder.py` has the cases that a real engine can show."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from metalswarm.deployment.builds.advice import build_advice
from metalswarm.deployment.builds.builder import Builder
from metalswarm.wait import Run

METADATA = "ERROR: failed to solve: shop:1: failed to resolve source metadata for docker.io/library/shop:1: "


@pytest.mark.parametrize(
    ("output", "advice"),
    [
        ("failed to connect to the docker API at unix:///run/none.sock; check if the path is correct", "start Docker"),
        ("client version 1.53 is too new. Maximum supported API version is 1.41", "export DOCKER_API_VERSION=1.41"),
        ("client version 1.41 is too old. Minimum supported API version is 1.44", "unset DOCKER_API_VERSION"),
        (f"{METADATA}docker.io/library/shop:1: not found", "the registry docker.io does not have it"),
        (f"{METADATA}pull access denied, repository does not exist", "`docker login docker.io` if the base image"),
        (f"{METADATA}429 Too Many Requests", "rate limit of the registry docker.io"),
        (f"{METADATA}no match for platform in manifest: not found", "exists for the hosts' architecture"),
        (f"{METADATA}tls: first record does not look like a TLS handshake", "n1 reaches the registry docker.io or its"),
        ("Step 1/2 : FROM shop:1\n    manifest for shop:1 not found: manifest unknown", "does not have it"),
        ("Step 1/2 : FROM a\n    Step 2/2 : RUN curl https://a.test\n    denied", "correct the Dockerfile or"),
        ('ERROR: failed to solve: process "curl https://a.test: x" did not complete', "correct the Dockerfile or"),
    ],
)
def test_the_advice_fits_the_cause(output: str, advice: str) -> None:
    assert advice in build_advice(output, "n1")


def test_the_advised_api_version_reaches_the_engine_of_a_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_API_VERSION", "1.41")
    ssh = SimpleNamespace(access=SimpleNamespace(host="n1"), tunnel_socket=lambda *_: nullcontext("tunnel"))
    with Builder(Run().deadline(1), str).on(ssh) as remote:
        assert remote.environment["DOCKER_API_VERSION"] == "1.41"
