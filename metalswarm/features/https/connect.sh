# Connects to tasks from the network of this host's proxy. Prints "proxy" if there is one, then each open target.
# Arguments: the proxy's service, then targets like 10.0.1.5:8000.
# shellcheck shell=sh

# A request to its socket would start a stopped engine.
systemctl --quiet is-active docker.service || exit 0
export DOCKER_HOST=unix:///var/run/docker.sock
container=$(docker ps --quiet --filter "label=com.docker.swarm.service.name=$1" | head -n 1)
[ -n "$container" ] || exit 0
shift
exec nsenter --net --target "$(docker inspect --format '{{.State.Pid}}' "$container")" python3 -IS -c '
import socket, sys
print("proxy")
for target in sys.argv[1:]:
    try:
        socket.create_connection(target.rsplit(":", 1), 1).close()
    except OSError:
        continue
    print(target)
' "$@"
