#!/bin/bash
# Removes unused images. The argument is the number of tags to keep of each repository.
# An older tag is removed only if the host has pulled it: a pushed or built image may exist nowhere else.
set -euo pipefail
shopt -s inherit_errexit
export DOCKER_HOST=unix:///var/run/docker.sock
keep=$1 status=0

# Prints ID, tags and digests of each image on one line, the newest image first.
list_images() {
    docker image ls --all --quiet --no-trunc | awk '!seen[$0]++' |
        xargs -r docker image inspect --format '{{.Id}}{{range .RepoTags}} {{.}}{{end}}{{range .RepoDigests}} {{.}}{{end}}'
}

# containerd's store names a task's image NAME:TAG@DIGEST, and a copy from another host NAME:sha256-HEX. In the classic
# store, these have no tag.
is_tag() { ! [[ $1 =~ (@sha256:|:sha256-)[0-9a-f]{64}$ ]]; }

# was_pulled ID REPOSITORY NAMES
was_pulled() {
    if [[ $driver != *io.containerd.snapshotter* ]]; then
        [[ " $3" == *" $2@"* ]]
        return
    fi
    # In containerd's store, every image has a digest. A pull labels the manifest with its registry and path.
    local path=$2
    case $2 in
    */*) case ${2%%/*} in *[.:]* | localhost) path=${2#*/} ;; esac ;;
    *) path=library/$2 ;;
    esac
    grep -Eq "^$1\s.*distribution\.source\.[^=]*=([^=]*,)?$path(,|\s|$)" <<<"$content"
}

# A conflict means that a container or another image needs it.
remove() {
    local answer
    if answer=$(docker image rm "$@" 2>&1) || [[ $answer == *'conflict: '* ]]; then
        echo "$answer"
    else
        echo "$answer" >&2
        status=1
    fi
}

is_used() { [[ $used == *"$1"* ]]; }

driver=$(docker info --format '{{.DriverStatus}}')
[[ $driver != *io.containerd.snapshotter* ]] || content=$(ctr --namespace moby content ls)
images=$(list_images)
used=$(docker ps --all --quiet | xargs -r docker container inspect --format '{{.Image}}')
declare -A tags_of

while read -r id names; do
    # Other hosts get this image in place of the one that its tag names (docker/image_digest.py).
    if [[ $names =~ metalswarm-layers:sha256-([0-9a-f]{64}) ]] && is_used "${BASH_REMATCH[1]}"; then continue; fi
    tagged=
    for name in $names; do
        is_tag "$name" || continue
        tagged=yes repository=${name%:*}
        rank=$((${tags_of[$repository]:-0} + 1))
        tags_of[$repository]=$rank
        if ((rank > keep)) && ! is_used "$id" && was_pulled "$id" "$repository" "$names"; then remove "$name"; fi
    done
    # It may have several names, for which Docker wants --force.
    if [[ $names && ! $tagged ]] && ! is_used "$id"; then remove --force "$id"; fi
done <<<"$images"
docker image prune --force
exit $status
