# Deletes the proxy's certificates, unless the host is still a manager or its role is unknown.
# Arguments: their directory, the proxy's service.
# shellcheck shell=sh

[ -e "$1/certificates.yml" ] || exit 0
# A request to its socket would start a stopped engine.
systemctl --quiet is-active docker.service || exit 0
export DOCKER_HOST=unix:///var/run/docker.sock
role=$(docker info --format '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}')
[ "$role" = 'active false' ] || exit 0
# Swarm is stopping the proxy. Its container may be gone before the wait begins.
docker ps --quiet --filter "label=com.docker.swarm.service.name=$2" | xargs -r timeout 30 docker wait || true
rm -rf -- "${1:?}"/*
