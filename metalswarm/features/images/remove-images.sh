#!/bin/sh
# The argument is the number of tags to keep. Docker lists the newest image first, and refuses to remove one that a
# container uses. A tag without a digest came from no registry, so the host could not download it again.
set -eu
export DOCKER_HOST=unix:///var/run/docker.sock
docker image ls --digests --format '{{.Repository}} {{.Tag}} {{.Digest}}' |
  awk -v keep="$1" '$2 != "<none>" && !seen[$1 ":" $2]++ && ++tags[$1] > keep && $3 != "<none>" {print $1 ":" $2}' |
  while read -r image; do docker image rm "$image" || true; done
docker image prune --force
