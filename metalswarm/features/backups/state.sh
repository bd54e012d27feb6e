# The commands of backup.sh for the state of Swarm and Consul, which the leading manager backs up.
#
# Each member can read the repositories and add to them, and this state opens the whole cluster. So it is encrypted and
# signed with keys that only managers have.
# shellcheck shell=bash disable=SC2154,SC2034,SC2164,SC2086 # backup.sh sets the variables and -e; places are a list of words

takes_state() {
    [ -s "$here/state.secret" ] || return
    [ "$(docker node inspect --format '{{.ManagerStatus.Leader}}' self 2>/dev/null)" = true ] && ! may_await_restore
}

# A restore begins with a new swarm of one host that runs at most the proxy. Its backup must not become the newest one.
may_await_restore() {
    local nodes created
    read -r nodes created < <(docker info --format '{{.Swarm.Nodes}} {{.Swarm.Cluster.CreatedAt.Unix}}')
    ((nodes == 1 && $(date +%s) - created < 86400)) || return
    [ "$(docker service ls -q)" = "$(docker service ls -q --filter "label=com.docker.stack.namespace=$proxy_stack")" ]
}

# has_state PLACE. New settings may have new keys.
has_state() { ! is_due "$state/cluster" "$1" && [ ! "$state/cluster/.backup/saved-$1" -ot "$here/settings" ]; }

back_up_state() {
    local notes=$state/cluster/.backup place places='' refused said=''
    takes_state || { rm -rf "$state/cluster"; return; }
    install -d -m 700 "$state/cluster" "$notes"
    (($(modified "$notes/retry") <= $(date +%s))) || return 0
    for place in "${!urls[@]}"; do
        ! has_state "$place" || continue
        refused=$(refusal "$place")
        if [ -n "$refused" ]; then said+="$refused "; else places+=" $place"; fi
    done
    if [ -n "$places" ]; then
        said+=$(bash "$0" save_state $places 2>&1) || postpone $first_delay "$state/cluster"
    fi
    [ -z "$said" ] || echo "the cluster's state: $said"
    # A repository that fails is a fault of its own.
    for place in "${!urls[@]}"; do
        ! has_state "$place" || { rm -f "$notes/disturbed" "$notes/error"; return; }
    done
    [ -e "$notes/disturbed" ] || touch "$notes/disturbed"
    (($(date +%s) - $(modified "$notes/disturbed") < patience)) || brief <<<"${said:-killed}" >"$notes/error"
}

# save_state PLACE...
do_save_state() {
    local place swarm moment status=0
    umask 077
    cd "$state/cluster"
    rm -rf plain sealed
    trap 'rm -rf plain sealed' EXIT
    swarm=$(docker info --format '{{.Swarm.Cluster.ID}}')
    moment=$(date +%s)
    reserve=$(reserve_in . 1)
    guarded 600 seal_state "$owner $self $swarm $moment"
    for place; do
        patiently at "$place" backup --quiet --host "cluster-state.$swarm" --time "$(date -d "@$moment" '+%F %T')" \
            --tag "metalswarm=$owner" sealed || { status=1; continue; }
        repository_at "$place" >".backup/saved-$place"
        echo "saved on $place;"
    done
    return $status
}

# seal_state LABEL. The key of autolock stays out, because this disk has all that opens the backup.
do_seal_state() {
    mkdir plain sealed
    echo "$1" >plain/label
    "${consul[0]}" snapshot save "${consul[@]:1}" "-token-file=$here/state.token" plain/consul >/dev/null
    # Raft marks an entry as committed on disk only with the next one. This one changes nothing.
    docker node update "$(docker info --format '{{.Swarm.NodeID}}')" >/dev/null
    copy_at_rest "$(docker info --format '{{.DockerRootDir}}')/swarm" plain/swarm
    tar -C plain -czf plain/raft swarm
    tar -C plain -cf - label consul raft |
        openssl enc -aes-256-ctr -pbkdf2 -md sha256 -iter 1 -pass "file:$here/state.secret" -out sealed/content
    openssl dgst -sha256 -sign "$here/state.pem" -out sealed/signature sealed/content
}

# copy_at_rest SOURCE TARGET. The engine keeps running. A copy that still equals its source is that of one moment.
copy_at_rest() {
    local _ changes
    for _ in {1..30}; do
        copy_exactly --checksum --delete "$1/" "$2/" || [[ $? == 2[34] ]] # files have changed or vanished
        changes=$(copy_exactly --checksum --delete --dry-run --itemize-changes "$1/" "$2/") || continue
        [ -n "$changes" ] || return 0
    done
    fail "$1 has changed during each of 30 copies"
}

do_state_error() {
    local stopped
    stopped=$(stopped_timer)
    echo "${stopped:-$(cat "$state/cluster/.backup/error" 2>/dev/null || :)}"
}

# state_file PLACE SNAPSHOT NAME
do_state_file() { limit=300 at "$1" dump --quiet --no-lock "$2" "/sealed/$3"; }
