#!/bin/sh
# Metalswarm's wrapper of runc: a task with a bound volume starts only after the task that it replaces has ended.
#
# When a host returns from an outage, Swarm starts the new task there while the old one still runs. containerd finds
# this file first in its PATH. Every call ends in the next runc of that PATH, with the same arguments.

seconds=300

runc=
IFS=:
for directory in $PATH; do
    # shellcheck disable=SC3013
    if [ -x "$directory/runc" ] && ! [ "$directory/runc" -ef "$0" ]; then
        runc=$directory/runc
        break
    fi
done
unset IFS

state='' log='' bundle='' creates='' previous=''
for word; do
    case $previous in
    --root) state=$word ;;
    --log) log=$word ;;
    --bundle) bundle=$word ;;
    esac
    [ "$word" != create ] || creates=yes
    previous=$word
done
id=$previous

# containerd takes the last error in runc's log as the reason, and Swarm shows it as the task's error.
refuse() {
    [ -z "$log" ] || printf '{"level":"error","msg":"%s"}\n' "$1" >>"$log"
    echo "$1" >&2
    exit 1
}

[ -n "$runc" ] || refuse "runc is not installed: $0 is only its wrapper"
if [ -z "$creates" ] || [ -z "$bundle" ]; then exec "$runc" "$@"; fi

# The container by which metalswarm/docker/runtime.sh tests another default runtime.
! grep -qF '"/metalswarm-runtime-probe"' "$bundle/config.json" || refuse "the wrapper of runc was called"

# Docker's data directory. The containers of other programs mount nothing from it.
data=$(sed -n "s|.*\"source\": *\"\([^\"]*\)/containers/$id/.*|\1|p" "$bundle/config.json" | head -n 1)
[ -n "$data" ] || exec "$runc" "$@"

has_bound_volumes() {
    set -- "$data"/volumes/*/_data.marker
    [ -e "$1" ]
}

# `docker inspect` blocks until the container has started, so its settings come from Docker's own file. They only make
# exceptions: if the file's format changes, containers wait needlessly, and no data is at risk.
settings=$data/containers/$id/hostconfig.json

# The engine restarts these before it opens its API. Swarm gives its tasks no such policy.
has_restart_policy() {
    grep -Eqs '"RestartPolicy":\{"Name":"(always|unless-stopped|on-failure)"' "$settings"
}

# may_overlap VOLUME: each of its mounts is read-only, shared or disposable.
may_overlap() {
    mounts=$(sed 's/{"Type":/\n/g' "$settings" 2>/dev/null | grep -F "\"Source\":\"$1\"") || return 1
    ! printf '%s\n' "$mounts" | grep -Eqv '"ReadOnly":true|"metalswarm\.(shared|disposable)":"true"'
}

# containers FILTER FORMAT, the newest first
containers() {
    timeout 60 docker --host unix:///var/run/docker.sock ps --all --no-trunc --filter "$1" --format "$2" </dev/null 9<&-
}

if ! has_bound_volumes || has_restart_policy; then exec "$runc" "$@"; fi

silent='Docker Engine did not list its containers, so another container may still write the same volume'
facts=$(containers "id=$id" '{{.Label "com.docker.swarm.task.name"}}|{{.Mounts}}') || refuse "$silent"
[ -n "$facts" ] || refuse "$silent"
task=${facts%%|*}
[ -n "$task" ] || exec "$runc" "$@"
slot=${task%.*}
service=${slot%.*}

volume=
set -f
IFS=,
for name in ${facts#*|} "$service.pinned"; do
    if [ -e "$data/volumes/$name/_data.marker" ] && ! may_overlap "$name"; then volume=$name; fi
done
unset IFS
[ -n "$volume" ] || exec "$runc" "$@"

# is_alive CONTAINER STATE. To Docker, a container that runc has just created looks like one that never starts.
is_alive() {
    case $2 in
    exited | dead) return 1 ;;
    created | removing) "$runc" --root "$state" state "$1" 2>/dev/null | grep -Eq '"status": *"(creat|running|paused)' ;;
    esac
}

# Sets `old` to a task of this slot that has not ended.
find_old_task() {
    old='' newer=yes
    rows=$(containers "label=com.docker.swarm.service.name=$service" \
        '{{.ID}}|{{.State}}|{{.Label "com.docker.swarm.task.name"}}') || refuse "$silent"
    for row in $rows; do
        container=${row%%|*} name=${row##*|} status=${row#*|}
        if [ "$container" = "$id" ]; then
            newer=
        elif [ "${name%.*}" = "$slot" ] && is_alive "$container" "${status%|*}"; then
            [ -z "$newer" ] || refuse "the later task $name already writes the volume $volume"
            old=$name
        fi
    done
}

deadline=$(($(date +%s) + seconds)) told=
# The lock covers the look and the creation, so that only one of two waiting tasks can follow the old one.
exec 9<"$data/volumes"
while :; do
    flock --wait "$seconds" 9 || refuse "the start of another container with a bound volume hangs"
    find_old_task
    [ -n "$old" ] || break
    flock --unlock 9
    if [ "$(date +%s)" -ge "$deadline" ]; then
        refuse "the task $old still writes the volume $volume after $seconds s. Its service needs order: stop-first, or the volume the label metalswarm.shared"
    fi
    [ -n "$told" ] || logger --tag metalswarm "$task waits until $old has ended, which writes the volume $volume"
    told=yes
    sleep 0.2
done
"$runc" "$@" 9<&-
