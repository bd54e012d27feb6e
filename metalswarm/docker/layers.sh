# list or export the layers of images
# shellcheck shell=sh
set -eu
export DOCKER_HOST=unix:///var/run/docker.sock

case $1 in
  list-containerd)
    # An engine with its own containerd has nothing in this list, and gets whole images.
    ctr --namespace moby content ls --quiet | sed 's/^/blobs /'
    ;;
  list-classic)
    docker image ls --quiet | sort -u |
      xargs -r docker image inspect --format 'chains{{range .RootFS.Layers}} {{.}}{{end}}' | sort -u
    ;;
  unpack) # IMAGE... Prints a new directory with the files of their archive.
    shift
    # Docker's disk has room for images, which that of /tmp may not have.
    parent=$(docker info --format '{{.DockerRootDir}}')/tmp
    mkdir -p "$parent"
    # Those that killed runs have left.
    find "$parent" -maxdepth 1 -name 'metalswarm-image.*' -mmin +360 -exec rm -rf {} +
    directory=$(mktemp -d "$parent/metalswarm-image.XXXXXXXX")
    trap 'rm -rf "$directory"' EXIT
    trap 'exit 143' HUP INT TERM
    docker image save -- "$@" | tar -x -m -C "$directory" -f -
    trap - EXIT
    echo "$directory"
    ;;
esac
