"""Next steps after a failed build, from the end of Docker's output."""

import re

from metalswarm.docker.image import full_name
from metalswarm.swarm.supervision.advice import needs_login

_AGAIN = "and run `pulumi up` again"
_BUILDX = "install Docker's plugin buildx on this machine"
_START = "start Docker on this machine, or set `builder: cluster` in the stack"
_CURES = {
    "exec format error": "set `builder: cluster` in the Docker stack, which builds on a host of that architecture",
    "requires BuildKit": _BUILDX,
    "unknown flag": _BUILDX,
    "Cannot connect to the Docker daemon": _START,
    "failed to connect to the docker API": _START,  # since version 29
}
_TOO_NEW = re.compile(r"client version \S+ is too new\. Maximum supported API version is (\d+\.\d+)")
_TOO_OLD = re.compile(r"client version \S+ is too old")
# BuildKit names the image in its error. The classic builder's output ends with the step that has failed.
_UNFETCHED = (
    re.compile(r"failed to solve\b.*?(?:failed to resolve source metadata for|solve:) (?P<image>\S+): (?P<why>.*)"),
    re.compile(r"Step \d+/\d+ : FROM (?:--\S+ )*(?P<image>[^\s$]+)\s(?P<why>(?:(?!Step \d+/).)*)\Z", re.DOTALL | re.I),
)
_OF_REGISTRY = re.compile(r"source metadata|https?://|pull access|manifest|toomanyrequests|: not found$")


def build_advice(output: str, place: str) -> str:
    """Return what to do about a failed build.

    :param place: of the Docker Engine: a host, or "this machine".
    """
    if newest := _TOO_NEW.search(output):
        return f"run `export DOCKER_API_VERSION={newest[1]}`, the newest version that Docker on {place} has, {_AGAIN}"
    if _TOO_OLD.search(output):
        return f"run `unset DOCKER_API_VERSION` if it is set, or else upgrade Docker on this machine, {_AGAIN}"
    if cure := next((cure for sign, cure in _CURES.items() if sign in output), None):
        return cure
    for pattern in _UNFETCHED:
        if (failure := pattern.search(output)) and _OF_REGISTRY.search(failure[0]):
            return f"{_fetch_advice(failure['image'], failure['why'], place)}, {_AGAIN}"
    return f"correct the Dockerfile or the code, {_AGAIN}"


def _fetch_advice(image: str, answer: str, place: str) -> str:
    registry = full_name(image).partition("/")[0]
    login = f"run `docker login {registry}`"
    if re.search("(?i)too ?many ?requests|rate limit", answer):
        return f"wait until the rate limit of the registry {registry} has ended, or {login}"
    if re.search("no match for platform|no matching manifest", answer):
        return f"replace the base image {image} with one that exists for the hosts' architecture"
    if re.search("not found|manifest unknown", answer):
        return f"correct the base image {image} in the Dockerfile, because the registry {registry} does not have it"
    if needs_login(answer):
        return f"{login} if the base image {image} is private, or else correct its name in the Dockerfile"
    return f"check that Docker on {place} reaches the registry {registry} or its mirror, for the base image {image}"
