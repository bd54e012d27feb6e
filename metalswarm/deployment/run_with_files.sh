# Runs a command among files that exist only in memory.
# Standard input: for each file a line with its size and path, then its content; at the end an empty line. Arguments:
# the working folder below the private one, then the command. /dev/shm is memory, and only root can read the folder.
# The files `environment` and `client/config.json` hold secrets, so they are no arguments.
# The first line of the output is the folder.
# shellcheck shell=sh

umask 077
folder=$(mktemp -d /dev/shm/metalswarm.XXXXXXXX)
trap 'rm -rf -- "$folder"' EXIT
trap 'exit 143' HUP INT TERM
while IFS=' ' read -r size path && [ -n "$size" ]; do
  mkdir -p -- "$(dirname -- "$folder/$path")"
  head -c "$size" >"$folder/$path"
  [ "$(stat -c %s -- "$folder/$path")" -eq "$size" ] || { echo "files arrived incomplete" >&2; exit 97; }
done
mkdir -p -- "$folder/$1"
cd -- "$folder/$1" || exit
shift
echo "$folder"
# shellcheck disable=SC2016 # the inner shell expands it
env -i PATH="$PATH" METALSWARM_RUN="${METALSWARM_RUN-}" DOCKER_CONFIG="$folder/client" \
  sh -c 'set -a; . "$0"; set +a; exec "$@"' "$folder/environment" "$@"
