# Prints a manager's swarm directory, which is the argument, as a tar.gz archive.
# Docker Engine is stopped by a signal while the files are copied, so that they are consistent. Containers keep running.
# Even if the connection breaks, the engine continues after 8 s. Raft elects a new leader only after 10 s.
# shellcheck shell=sh

folder=$1
pid=$(systemctl show --property=MainPID --value docker.service)
[ "$pid" -gt 1 ]
rm -rf /var/lib/metalswarm-copy.*
work=$(mktemp -d /var/lib/metalswarm-copy.XXXXXX)
( sleep 8; kill -CONT "$pid"; kill -TERM $$ ) >/dev/null 2>&1 &
guard=$!
trap 'kill -CONT "$pid" || :; kill "$guard" 2>/dev/null || :; rm -rf "$work"' EXIT
trap 'echo "not copied within 8 s, or interrupted" >&2; exit 1' HUP INT TERM
kill -STOP "$pid"
cp -a "$folder" "$work/swarm"
kill -CONT "$pid"
kill "$guard" 2>/dev/null || :
tar -C "$work" -czf - swarm
