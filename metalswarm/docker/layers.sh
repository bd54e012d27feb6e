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
  list-exportable) # IMAGE. Prints its layers, if export_layers.py can run and knows this engine's files.
    if command -v python3 >/dev/null && [ "$(docker info --format '{{.Driver}}')" = overlay2 ]; then
      docker image inspect --format '{{range .RootFS.Layers}}{{.}} {{end}}' -- "$2"
    fi
    ;;
  export) # SKIPPED IMAGE... Like unpack, without that many lower layers. Reads export_layers.py from stdin.
    skipped=$2
    shift 2
    make_directory
    python3 -IS - "$root" "$directory" "$skipped" "$(docker image inspect --format '{{.Id}}' -- "$1")" "$@"
    keep_directory
    ;;
  unpack) # IMAGE... Prints a new directory with the files of their archive.
    shift
    make_directory
    docker image save -- "$@" | tar -x -m -C "$directory" -f -
    keep_directory
    ;;
esac
