"""The Consul release that hosts get without a setting, and the changes of release that its vendor supports."""

import re

from metalswarm.settings.sections.artifact import Artifact

# Source of the digests: the vendor's repository hashicorp/homebrew-tap, Formula/consul.rb at commit eda2922.
BUILT_IN = Artifact(
    "2.1.0",
    "https://releases.hashicorp.com/consul/2.1.0/consul_2.1.0_linux_amd64.zip",
    "a9c9cdf1ed93bd29a9671b02e5433131f3f777bab16c076fcef712a2820bfe33",
    sha256_arm64="eb34b81592e25eadb3fbc553afb2036004dcd316d99a1a8e40a177fde4e0e537",
)

# Source: Consul's upgrade instructions, "General upgrade path".
_LARGEST_JUMP = 2
_LAST_OF_ONE = 22
"""Consul 2.0 follows 1.22."""


def version_numbers(version: str) -> tuple[int, ...] | None:
    """Return the three numbers of a version like "1.15.4" or "1.16.0-dev"; None if it has none."""
    found = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)
    return tuple(map(int, found.groups())) if found else None


def unsupported_change(running: Artifact, wanted: Artifact) -> str:
    """Return the refusal of a change of release, with its `next:` line; empty if the change is allowed.

    An older release that the user names is allowed, because that is how a failed upgrade is taken back.
    """
    old, new = version_numbers(running.version), version_numbers(wanted.version)
    if old is None or new is None:
        return ""
    digest = f"sha256: {running.sha256}" if running.sha256 else f"sha256_url: {running.sha256_url}"
    digest += f", sha256_arm64: {running.sha256_arm64}" if running.sha256_arm64 else ""
    keep = f"set `consul: {{version: {running.version}, url: {running.url}, {digest}}}` in the stack file"
    change = f"Consul cannot change from {running.version} to {wanted.version}"
    if wanted == BUILT_IN and new < old:
        return f"{change}, the built-in release, because that is a downgrade\n  next: {keep}"
    # Releases after 2.x cannot be counted yet.
    if max(old[0], new[0]) <= 2 and _position(new) - _position(old) > _LARGEST_JUMP:
        return (
            f"{change} in one update, because its vendor supports a jump of at most {_LARGEST_JUMP} major releases\n"
            f"  next: {keep}. Then upgrade in several updates, first to a release of "
            f"{_series(_position(old) + _LARGEST_JUMP)}"
        )
    return ""


def _position(numbers: tuple[int, ...]) -> int:
    return numbers[1] + (_LAST_OF_ONE + 1 if numbers[0] == 2 else 0)


def _series(position: int) -> str:
    return f"1.{position}" if position <= _LAST_OF_ONE else f"2.{position - _LAST_OF_ONE - 1}"
