# Starts a test container.
# The image is the host's own shell with its libraries. The container has the engine's default runtime, network, limits
# and logging driver, because these are what a change may have broken.
# shellcheck shell=sh

name=metalswarm-check
engine() { docker -H unix:///var/run/docker.sock "$@" >/dev/null; }
clean() { engine rm --force "$name" 2>/dev/null || :; engine rmi "$name" 2>/dev/null || :; }
trap clean EXIT
trap 'exit 1' HUP INT TERM
# A killed run may have left the image, and with it the container.
if engine image inspect "$name" 2>/dev/null; then clean; fi
libraries=$(ldd /bin/sh | grep -o '/[^ ]*' | cut -c 2-)
# shellcheck disable=SC2086 # one word for each library
tar -C / -chf - bin/sh $libraries | engine import - "$name"
engine run --rm --name "$name" --pull never "$name" /bin/sh -c :
if engine rmi "$name" 2>/dev/null; then trap - EXIT; fi
