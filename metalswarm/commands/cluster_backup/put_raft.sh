# Replaces a manager's swarm directory, which is the argument, with the tar.gz archive on standard input.
# The old state is replaced only after the new one is complete.
# shellcheck shell=sh

folder=$1
rm -rf "$folder.new"
mkdir -m 0700 "$folder.new"
tar -C "$folder.new" --strip-components=1 -xzf -
[ -s "$folder.new/docker-state.json" ]
# Without it, the engine starts in no swarm. `swarm init` then accepts certificates that have expired since the backup.
rm "$folder.new/docker-state.json"
sync -f "$folder.new"
rm -rf "$folder.old"
[ ! -e "$folder" ] || mv "$folder" "$folder.old"
mv "$folder.new" "$folder"
sync "$(dirname "$folder")"
