# list or export the layers of images, and mark an engine that has built some
# shellcheck shell=sh
set -eu
export DOCKER_HOST=unix:///var/run/docker.sock

make_directory() {
  # Docker's disk has room for images, which that of /tmp may not have.
  root=$(docker info --format '{{.DockerRootDir}}')
  mkdir -p "$root/tmp"
  # Those that killed runs have left.
  find "$root/tmp" -maxdepth 1 -name 'metalswarm-image.*' -mmin +360 -exec rm -rf {} +
  directory=$(mktemp -d "$root/tmp/metalswarm-image.XXXXXXXX")
  trap 'rm -rf "$directory"' EXIT
  trap 'exit 143' HUP INT TERM
}

keep_directory() {
  trap - EXIT
  echo "$directory"
}

case $1 in
  list-containerd)
    # An engine with its own containerd has nothing in this list, and gets whole images.
    ctr --namespace moby content ls --quiet | sed 's/^/blobs /'
    ;;
  list-classic)
    docker image ls --quiet | sort -u |
      xargs -r docker image inspect --format 'chains{{range .RootFS.Layers}} {{.}}{{end}}' | sort -u
    ;;
  has-built)
    [ -e "$(docker info --format '{{.DockerRootDir}}')/metalswarm-builder" ]
    ;;
  note-build) # The mark lies beside the build cache, so that both are erased together.
    touch "$(docker info --format '{{.DockerRootDir}}')/metalswarm-builder"
    ;;
  read-config) # IMAGE. Prints its configuration in base64, if export_layers.py knows this engine's files.
    store=$(docker info --format '{{.DockerRootDir}}/image/{{.Driver}}')
    if [ "${store##*/}" = overlay2 ]; then
      id=$(docker image inspect --format '{{.Id}}' -- "$2")
      base64 "$store/imagedb/content/sha256/${id#sha256:}"
    fi
    ;;
  read-layers) # CHAIN... Prints a line for each layer: its cache ID, and its tar headers in base64.
    shift
    root=$(docker info --format '{{.DockerRootDir}}')
    for chain; do
      cd "$root/image/overlay2/layerdb/sha256/${chain#sha256:}"
      cat cache-id
      printf ' '
      base64 -w 0 tar-split.json.gz
      echo
    done
    ;;
  export) # Like unpack, with only the layers of the recipe on stdin.
    make_directory
    cd "$directory"
    tar -x -z -m -f -
    mkdir -p blobs/sha256
    ln -s "$root/overlay2" overlay2
    for layer in recipe/*; do
      [ -d "$layer" ] || continue
      digest=${layer#recipe/}
      xargs -0 -r cat <"$layer/list" >"blobs/sha256/$digest"
      echo "$digest  blobs/sha256/$digest" | sha256sum -c >&2
    done
    rm overlay2
    rm -rf recipe
    keep_directory
    ;;
  unpack) # IMAGE... Prints a new directory with the files of their archive.
    shift
    make_directory
    docker image save -- "$@" | tar -x -m -C "$directory" -f -
    keep_directory
    ;;
esac
