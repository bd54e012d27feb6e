"""The Consul binary for the CPU of a host."""

from dataclasses import replace

from metalswarm.consul.spec import BINARY
from metalswarm.errors import HostError
from metalswarm.host.artifact import fetch_artifact
from metalswarm.host.download import CannotRun
from metalswarm.settings.sections.artifact import Artifact, arm64_url
from metalswarm.settings.sections.consul_release import BUILT_IN
from metalswarm.ssh.session import Ssh

_ARM64 = "aarch64"
# Digests of the vendor's archives for amd64 and arm64, for settings that name only the first. The second is 1.22.7.
_ARM64_DIGESTS = {
    BUILT_IN.sha256: BUILT_IN.sha256_arm64,
    "fe25cecd8dd3552a8e5b0941cde1d79bb6004eac384aa45679dd1398f947201d": (
        "db54c5fb7c5ceaef97a38ca45dcc0f649ff592a48c73ab320e2d535c78e136cc"
    ),
}


def choose_artifact(artifact: Artifact, machine: str) -> Artifact:
    """Return the download for a CPU; that of the settings unless they lead to another one for arm64. No I/O.

    :param machine: output of `uname -m`.
    """
    url, digest = arm64_url(artifact.url), artifact.sha256_arm64 or _ARM64_DIGESTS.get(artifact.sha256 or "")
    return replace(artifact, url=url, sha256=digest) if machine == _ARM64 and url and digest else artifact


def install_binary(ssh: Ssh, artifact: Artifact) -> None:
    """Install Consul. A download that does not run on the host never replaces the binary.

    :raises HostError: NOT_READY: it does not run. COMMAND: failed download or wrong digest.
    """
    machine = ssh.run(["uname", "-m"]).stdout.strip()
    chosen = choose_artifact(artifact, machine)
    try:
        fetch_artifact(ssh, chosen, BINARY, 0o755, probe="version")
    except CannotRun as error:
        error.what = f"Consul {artifact.version} was not installed: the download does not run on this host ({machine})"
        error.next_step = f"set `consul.url` and `consul.sha256` in the stack file to a build for Linux on {machine}"
        if machine == _ARM64 and chosen is artifact and arm64_url(artifact.url):
            error.next_step = (
                f"set `consul.sha256_arm64` in the stack file to the SHA-256 of {arm64_url(artifact.url)}, "
                f"which the vendor lists in consul_{artifact.version}_SHA256SUMS"
            )
        raise
    except HostError as error:
        if chosen is not artifact:
            error.next_step = error.next_step.replace("`sha256:", "`sha256_arm64:")
        raise
