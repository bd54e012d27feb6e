# remove the stopped containers that Docker keeps when it leaves a swarm
# shellcheck shell=sh
engine() { timeout 60 docker -H unix:///var/run/docker.sock "$@"; }

# A request would start a stopped engine through its socket.
systemctl --quiet is-active docker.service || exit 0
[ "$(engine info --format '{{.Swarm.LocalNodeState}}')" = inactive ] || exit 0
# A broken engine must not prevent its own removal. The next step reports the containers that stay.
engine container prune --force --filter label=com.docker.swarm.task.id || true
