# Prints the kind of health check of a task's container, then its listening sockets as the kernel writes them.
# Argument: ID of the task.
# shellcheck shell=sh

export DOCKER_HOST=unix:///var/run/docker.sock
container=$(docker ps --all --quiet --filter "label=com.docker.swarm.task.id=$1")
docker inspect --format '{{if .State.Health}}checked{{else}}unchecked{{end}}' "$container"
pid=$(docker inspect --format '{{.State.Pid}}' "$container")
cat "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6" 2>/dev/null | awk '$4 == "0A" {print $2}'
