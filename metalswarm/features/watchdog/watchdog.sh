#!/bin/sh
# Metalswarm's watchdog: a node that its swarm has removed stops its tasks, and leaves.
#
# Such a node keeps its containers, and Docker's API reports the same as after a loss of quorum. Only Docker's log
# differs: it repeats the managers' refusal of the node's certificate every few seconds.
set -eu

engine() { timeout 120 docker --host unix:///var/run/docker.sock "$@" </dev/null; }

is_own_node() {
    # A request to the socket would start a stopped engine.
    systemctl -q is-active docker.service && [ "$(engine info --format '{{.Swarm.NodeID}}')" = "$1" ]
}

retire() {
    echo "the swarm has removed node $1; stopping its tasks"
    # Leaving alone would kill them without a shutdown.
    for container in $(engine ps --quiet --filter "label=com.docker.swarm.node.id=$1"); do
        engine stop "$container" &
    done
    wait
    # An update may have joined the host again meanwhile.
    if is_own_node "$1"; then engine swarm leave --force; fi
}

# The output of containers with the log driver journald has the same unit, but another transport.
journalctl --follow --lines=0 --output=cat _SYSTEMD_UNIT=docker.service _TRANSPORT=stdout |
    sed -nu 's/.*Permission denied: node \([0-9a-z]\{25\}\) was removed from swarm.*/\1/p' |
    while read -r node; do
        if is_own_node "$node"; then
            retire "$node" || echo "could not leave the swarm; the next refusal repeats the attempt" >&2
        fi
    done
