"""The digest of a copied image in Docker's classic image store.

Only a pull records a digest there. But an engine that has the image, and its manifests in containerd's content store,
asks the registry for nothing but its API version. Source: moby, distribution/manifest.go and pull_v2.go.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from metalswarm.ssh.session import Ssh

__all__ = ["lend_manifests"]

_CONTENT = "ctr --namespace moby content"

# Argument: digest. Prints digest and content of each manifest. Of an index, a host has only its own platform's.
_READ = f"""
# read the manifests of an image
top=$({_CONTENT} get "$1")
case $top in *'"manifests"'*) parts=$(echo "$top" | grep -Eo 'sha256:[0-9a-f]{{64}}' | sort -u) ;; *) parts= ;; esac
stored=$({_CONTENT} ls --quiet)
for digest in "$1" $parts; do
  case $stored in *"$digest"*) echo "$digest $({_CONTENT} get "$digest" | base64 -w 0)" ;; esac
done
"""

# Arguments: registry, path of the repository. Standard input: the output of _READ.
_WRITE = f"""
# store the manifests of an image
while read -r digest content; do
  {_CONTENT} get "$digest" >/dev/null 2>&1 ||
    echo "$content" | base64 -d | {_CONTENT} ingest --expected-digest "$digest" "metalswarm-$$-$digest"
  {_CONTENT} label "$digest" containerd.io/gc.root=metalswarm "containerd.io/distribution.source.$1=$2"
done
"""

# Arguments: digests. After a pull, the image's lease keeps them. Otherwise containerd deletes them.
_RELEASE = f"""
# release the manifests of an image
for digest; do {_CONTENT} label "$digest" containerd.io/gc.root= || true; done
"""


@contextmanager
def lend_manifests(source: Ssh, target: Ssh, repository: str, digest: str) -> Iterator[None]:
    """Keep the source's manifests of an image on the target while the block runs.

    :param repository: with its registry, as in `docker.io/library/redis`.
    :raises HostError: the source does not have them.
    """
    manifests = source.script(_READ, digest).stdout
    try:
        target.script(_WRITE, *repository.split("/", 1), stdin=manifests)
        yield
    finally:
        target.script(_RELEASE, *(line.split()[0] for line in manifests.splitlines()))
