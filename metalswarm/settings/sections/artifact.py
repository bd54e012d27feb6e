"""Files that hosts download."""

import re
from dataclasses import dataclass, field
from typing import Annotated, Any
from urllib.parse import urlsplit

from metalswarm.settings.values.fields import Url, is_private
from metalswarm.settings.values.rules import Rules, Setting, problem


def _sha256(value: str) -> str:
    if not re.fullmatch(r"[0-9a-fA-F]{64}", value):
        raise problem("is not a SHA-256", "64 hexadecimal digits")
    return value.lower()


Sha256 = Annotated[str, Rules(_sha256, schema={"type": "string", "pattern": "^[0-9a-fA-F]{64}$"})]
Version = Annotated[str, Rules(pattern=r"^[A-Za-z0-9][A-Za-z0-9.+~_-]*$")]


def check_download(file: Any) -> Any:
    """Check that a URL has its SHA-256. The digest may be read from a URL only if both are private addresses."""
    if file.url is None:
        if file.sha256 or file.sha256_url:
            raise problem("has a digest but no url", "both")
        return file
    if (file.sha256 is None) == (file.sha256_url is None):
        raise problem("needs one digest for its url", "sha256 (or sha256_url, in a lab)")
    if file.sha256_url and not all(is_private(urlsplit(part).hostname or "") for part in (file.url, file.sha256_url)):
        raise problem(
            "reads its digest from a host that is not a private address",
            "sha256 with the digest itself; sha256_url only where both are private addresses of a lab",
        )
    return file


@dataclass(frozen=True)
class Artifact(Setting):
    """A file that hosts download.

    :ivar version: version of the program.
    :ivar url: URL of the binary, or of a `.zip`, `.tar.gz` or `.tgz` archive with it.
    :ivar sha256: digest of the file, as 64 hex digits.
    :ivar sha256_url: URL of the digest; only a private address, for a lab.
    :ivar sha256_arm64: digest of the file for arm64 hosts, whose URL has `arm64` in place of `amd64`.
    """

    version: Version
    url: Url
    sha256: Sha256 | None = None
    sha256_url: Url | None = None
    sha256_arm64: Sha256 | None = field(default=None, kw_only=True)


def arm64_url(url: str) -> str:
    """Return the URL of the same file for arm64; empty if its path does not name amd64."""
    parts = urlsplit(url)
    return parts._replace(path=parts.path.replace("amd64", "arm64")).geturl() if "amd64" in parts.path else ""


def _check_artifact(artifact: Artifact) -> Artifact:
    check_download(artifact)
    if artifact.sha256_arm64 and not arm64_url(artifact.url):
        raise problem("has sha256_arm64, but its url does not name amd64", "a url with amd64 in its path")
    return artifact


Download = Annotated[Artifact, Rules(_check_artifact)]
