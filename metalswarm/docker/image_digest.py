"""The digest of a copied image. Swarm asks for an image by its digest, which `docker save` drops.

In the classic image store, only a pull records a digest. But an engine that has the image, and its manifests in
containerd's content store, asks the registry for nothing but its API version.

In containerd's store, the digest is that of the manifest. A copy from the classic store has another one, because its
layers are uncompressed. The registry's manifests are therefore loaded as a second image. That image runs from the
unpacked layers of the copy, but cannot be saved, so the copy stays for other hosts.

Source: moby, distribution/manifest.go, pull_v2.go and containerd/image_snapshot.go.
"""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager

from metalswarm.docker.api import DockerApi
from metalswarm.host.tar import pack_files
from metalswarm.ssh.session import Ssh

_LAYERS = "metalswarm-layers"
"""Repository of the copies that stay. `remove-images.sh` keeps each while the image of its tag is in use."""
_LOAD_SECONDS = 120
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


def layers_name(digest: str) -> str:
    """Return the name of the image that a host has to send in place of the one with this digest, if it has both."""
    return f"{_LAYERS}:{_tag_of(digest)}"


def name_by_digest(source: Ssh, target: DockerApi, repository: str, digest: str) -> None:
    """Let an engine with containerd's store find its copy as `repository@digest`, unless the copy is incomplete.

    :raises HostError: the source does not have the manifests.
    """
    with DockerApi(source) as holder:
        # An archive without layers also yields an image with the digest, but none with the configuration.
        content = holder.image_ids(f"{repository}@{digest}") - {digest}

    def is_complete(image: str) -> bool:
        return not content.isdisjoint(target.image_ids(image))

    if not is_complete(digest):
        copy = next(filter(is_complete, [layers_name(digest), *target.unnamed_images()]), None)
        if copy is None:
            return
        archive = _pack_manifests(source.script(_READ, digest).stdout, digest)
        target.image_tag(copy, _LAYERS, _tag_of(digest))
        target.load_images(iter([archive]), pause=_LOAD_SECONDS)
    if is_complete(digest):
        # Any tag of the repository will do.
        target.image_tag(digest, repository, _tag_of(digest))


def _tag_of(digest: str) -> str:
    return digest.replace(":", "-")


def _pack_manifests(listing: str, digest: str) -> bytes:
    """Turn the output of _READ into an archive in the OCI layout."""
    manifests = {name: base64.b64decode(text) for name, text in map(str.split, listing.splitlines())}
    top = json.loads(manifests[digest])
    kind = "index" if "manifests" in top else "manifest"
    media_type = top.get("mediaType", f"application/vnd.oci.image.{kind}.v1+json")
    entry = {"mediaType": media_type, "digest": digest, "size": len(manifests[digest])}
    files = {f"blobs/{name.replace(':', '/')}": manifest for name, manifest in manifests.items()}
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [entry]}).encode()
    files["oci-layout"] = b'{"imageLayoutVersion": "1.0.0"}'
    return pack_files(files)
