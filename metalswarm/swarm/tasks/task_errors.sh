#!/bin/sh
# Prints what only this host knows about the error of a task.
# Arguments: kind of error, ID of the task, port.
case $1 in
  image)
    journalctl --quiet --no-pager --output=cat --unit=docker --lines=2000 |
      grep -F 'pulling image failed' | grep -F "$2" | tail -n 1 | sed -En 's/.* error="(([^"\\]|\\.)*)".*/\1/p' ;;
  port)
    container=$(docker ps --filter "publish=$3" --format '{{.Names}}' | head -n 1)
    if [ -n "$container" ]; then echo "container $container"; exit; fi
    pid=$(ss -Hltnup "sport = :$3" | sed -En 's/.*pid=([0-9]+).*/\1/p' | head -n 1)
    [ -z "$pid" ] || echo "$(ps -o comm= -p "$pid") ($(ps -o unit= -p "$pid"))" ;;
  output)
    container=$(docker ps --all --quiet --filter "label=com.docker.swarm.task.id=$2")
    [ -z "$container" ] || docker logs --tail 30 "$container" 2>&1 ;;
esac
