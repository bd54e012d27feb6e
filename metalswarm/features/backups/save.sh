# The commands of backup.sh that take backups. They run in Docker's directory of volumes.
#
# restic uploads VOLUME/staging, a consistent copy of VOLUME/_data. VOLUME/.backup has the ID of that copy, the last
# error, and for each place a file with its address and the time of the last backup.

paused=/run/$name.paused-${INVOCATION_ID:-}

# Prints the last ID in the marker, or nothing if the volume needs no backup here. Its first part is the series.
copy_id() {
    [[ -d $1/_data && -e $1/_data.marker && $1 != *.pinned && " $excluded " != *" $1 "* ]] || return 0
    sed -En 's/.*"([^"]+)"\].*/\1/p' "$1/_data.marker"
}

# Prints a line for each container that can write one of the volumes: ID, state, and all volumes that it can write.
writers() {
    local ids format='{{.Id}} {{.State.Status}} {{range .Mounts}}{{if .RW}}{{.Name}} {{end}}{{end}}'
    ids=$(docker ps --quiet "${@/#/--filter=volume=}")
    [ -z "$ids" ] || docker inspect --format "$format" $ids | { grep -F "$(printf ' %s \n' "$@")" || :; } | sort
}

# Prints the volumes that containers write together with this one. They share one pause and one snapshot.
group_of() {
    local group=$1 before= mounted volume
    while [[ $group != "$before" && -z ${dumps[$1]:-} ]]; do
        before=$group
        mounted=$(writers $group | cut -d ' ' -f 3-)
        group=$(for volume in $group $mounted; do
            [[ -z $(copy_id "$volume") || -n ${dumps[$volume]:-} ]] || echo "$volume"
        done | sort -u)
    done
    echo $group
}

address_of() { echo "${urls[$1]/\/\/*@/\/\/}"; }

# is_due VOLUME PLACE. A place is only the name of a server, whose repository may have changed.
is_due() {
    local saved=$1/.backup/saved-$2
    (($(modified "$saved") / interval != $(date +%s) / interval)) || [ "$(<"$saved")" != "$(address_of "$2")" ]
}

do_resume() {
    local id
    [ -e "$paused" ] && has_engine || return 0
    for id in $(<"$paused"); do docker unpause "$id" &>/dev/null || :; done
    id=$(docker ps --quiet --no-trunc --filter status=paused)
    ! grep -qxFf "$paused" <<<"$id" || fail "a container is still paused"
    rm "$paused"
}

# Takes the lock of this host, and removes the remains of killed runs and of copies that have moved or were replaced.
begin() {
    local paused volume id
    exec 9>/run/$name.lock
    flock 9
    for paused in /run/$name.paused-*; do do_resume; done
    enter
    for volume in */.backup */_data.marker; do
        volume=${volume%/*}
        id=$(copy_id "$volume")
        [ -z "$id" ] || [ ! -e "$volume/.backup/copy-$id" ] || continue
        rm -rf --one-file-system -- "$volume/staging" "$volume/.backup"
        [ -z "$id" ] || { mkdir "$volume/.backup"; touch "$volume/.backup/copy-$id"; }
    done
}

do_due() {
    has_engine || return 0
    begin
    local volumes=(*/.backup)
    back_up due "${volumes[@]%/*}"
}

do_now() {
    begin
    for volume; do [ -d "$volume/.backup" ] || fail "$volume is not bound to this host"; done
    back_up now "$@"
    return $failed
}

back_up() {
    local volume place places group each said errors finished=
    local -A refusals=()
    failed=0
    for volume in "${@:2}"; do
        [[ "$finished " != *" $volume "* ]] || continue
        [ "$1" = now ] || (($(modified "$volume/.backup/retry") <= $(date +%s))) || continue
        places= errors=
        for place in "${!urls[@]}"; do
            [ "$place" != "$self" ] && { [ "$1" = now ] || is_due "$volume" "$place"; } || continue
            [ -n "${refusals[$place]+asked}" ] || refusals[$place]=$(refusal "$place")
            if [ -n "${refusals[$place]}" ]; then errors+="${refusals[$place]} "; else places+=" $place"; fi
        done
        [ -n "$places$errors" ] || continue
        group=$(group_of "$volume")
        finished+=" $group"
        if [ -n "$places" ]; then
            if said=$(bash "$0" save "$places" $group 2>&1); then
                echo $group: $said
            else
                errors+=$(brief <<<"${said:-killed}")
            fi
            do_resume
        fi
        for each in $group; do echo "$errors" >"$each/.backup/error"; done
        [ -z "$errors" ] || { echo "$group: $errors" >&2; failed=1; }
    done
}

# Prints why a place accepts no backup now. No container pauses for it.
refusal() {
    local limit=45 said
    said=$({ at "$1" unlock --quiet && patiently at "$1" cat config; } 2>&1) || echo "$1: $(brief <<<"$said")"
}

postpone() { for volume in "${@:2}"; do touch -d "+$1 seconds" "$volume/.backup/retry"; done; }

# A move renews the marker first, and a restore replaces it.
check_unmoved() {
    for volume; do
        [ -e "$volume/.backup/copy-$(copy_id "$volume")" ] || fail "$volume was moved or replaced meanwhile"
        ! grep -qsxF "[volume-$volume]" /run/metalswarm-move/rsyncd.conf || fail "$volume is being moved"
    done
}

# Files vanish while du reads a directory that is in use.
size() { { du -scB1 -- "$@" 2>/dev/null || :; } | tail -n 1 | cut -f 1; }

# save PLACES VOLUME...
do_save() {
    local places=$1 series= id needed status=0
    shift
    for volume; do id=$(copy_id "$volume"); series+=+$volume.${id%%.*}; done
    check_unmoved "$@"
    copies=("${@/%//staging}")
    trap '(($(free_bytes .) >= reserve)) || rm -rf --one-file-system -- "${copies[@]}"' EXIT
    needed=$(($(size "${@/%//_data}") - $(size "${copies[@]}") + reserve))
    ((needed < $(free_bytes .))) || fail "needs $(numfmt --to=iec-i $needed)B free in $PWD (backup.volumes.reserve)"
    # After a failure from here on, the service is left alone for a while.
    postpone $((interval / 12)) "$@"
    containers=$(writers "$@")
    if [[ -n ${dumps[$1]:-} && -n $containers ]]; then
        [[ $containers != *$'\n'* ]] || fail "a dump needs one container that writes $1, but there are several"
        moment=$(date +%s)
        guarded 0 dump "$1" "${containers%% *}" || fail "(backup.volumes.dump)"
    else
        stage "$@"
    fi
    check_unmoved "$@"
    for place in $places; do
        if patiently at "$place" backup --quiet --cleanup-cache --host "${series#+}" \
            --time "$(date -d "@$moment" '+%F %T')" "${copies[@]}"; then
            for volume; do
                address_of "$place" >"$volume/.backup/new"
                touch -d "@$moment" "$volume/.backup/new"
                mv "$volume/.backup/new" "$volume/.backup/saved-$place"
            done
            echo "saved on $place;"
        else
            status=1
        fi
    done
    ((status)) || postpone 0 "$@"
    return $status
}

stage() {
    local began status=0 running
    guarded 0 copy_live "$@"
    check_unmoved "$@"
    containers=$(writers "$@" | cut -d ' ' -f -2)
    running=$(sed -n 's/ running$//p' <<<"$containers")
    [ -z "$running" ] || echo "$running" >"$paused"
    began=$(date +%s%3N)
    moment=$((began / 1000))
    guarded "$max_pause" copy_paused "${containers// running/ paused}" "$@" 2>"$1/.backup/log" || status=$?
    do_resume
    case $status in
    0) echo "paused for $(($(date +%s%3N) - began)) ms;" ;;
    124 | 137)
        postpone $((interval / 2)) "$@"
        fail "the copy took longer than $max_pause s; increase backup.volumes.max_pause, or name a dump command"
        ;;
    *) postpone 0 "$@"; fail "$(<"$1/.backup/log")" ;;
    esac
}

# Of the writes to a mapped page, only the first after a sync changes the file's times. So each pass drops the copies
# of all files that were touched since the sync before the previous pass, even if size and time are the same.
refresh() (
    cd -- "$1"
    mkdir -p staging
    [ -e .backup/staged ] || touch -d @0 .backup/staged
    # -ignore_readdir_race does not cover directories that vanish.
    find _data/ -ignore_readdir_race -type f -cnewer .backup/staged -printf '%P\0' >.backup/changed 2>.backup/errors ||
        { [ -s .backup/errors ] && ! grep -qvx "find: '.*': No such file or directory" .backup/errors; } ||
        fail "cannot list the files of $1: $(<.backup/errors)"
    sort -zo .backup/changed .backup/changed
    # A directory may have been a symbolic link when it was staged. find follows none, so list the staged files too.
    (cd staging; find . -type f -printf '%P\0' | sort -z | comm -z12 - ../.backup/changed | xargs -0r rm --)
    rsync --archive --hard-links --acls --xattrs --sparse --numeric-ids --modify-window=-1 --delete _data/ staging/ ||
        [[ $? == $2 ]]
)

do_copy_live() {
    for volume in "$@" "$@"; do
        touch -d '1 second ago' "$volume/.backup/next"
        sync -f "$volume/_data"
        refresh "$volume" '2[34]' # files have changed or vanished
        mv "$volume/.backup/next" "$volume/.backup/staged"
    done
}

# copy_paused CONTAINERS VOLUME...
do_copy_paused() {
    local before=$1 after written
    shift
    # Without its own timeout, the client is killed with this process.
    [ ! -e "$paused" ] || command docker --host unix:///var/run/docker.sock pause $(<"$paused") >/dev/null
    touch "$1/.backup/frozen"
    for volume; do refresh "$volume" 0; done
    # Swarm wakes a paused container in order to stop it, and may start another one.
    after=$(writers "$@" | cut -d ' ' -f -2)
    [ "$after" = "$before" ] || fail "a container ran during the copy"
    written=$(find "${@/%//_data/}" -cnewer "$1/.backup/frozen" -print -quit)
    [ -z "$written" ] || fail "$written was written during the copy"
}

# await_dump PROCESS. A dump that hangs would block the backups of all volumes on this host.
await_dump() {
    local before= now
    until timeout --foreground "${dump_silence:=900}" tail --pid="$1" -s 0.1 -f /dev/null; do
        now=$(size staging)
        if [ "$now" = "$before" ]; then
            echo "the dump has printed nothing for $dump_silence s" >&2
            kill -KILL 0 # the process group that `guarded` has started
        fi
        before=$now
    done
    wait "$1"
}

# dump VOLUME CONTAINER
do_dump() {
    local path=${dump_paths[$1]:-.} common
    cd -- "$1"
    rm -rf --one-file-system staging .backup/staged
    mkdir -p "staging/$path"
    (command docker --host unix:///var/run/docker.sock exec "$2" sh -ec "${dumps[$1]}" |
        tar -xi --numeric-owner --acls --xattrs --xattrs-include='*' -f - -C "staging/$path") &
    await_dump $!
    # Restored into the wrong directory, a database would start empty.
    common=$(comm -12 <(ls -A "_data/$path") <(ls -A "staging/$path"))
    [ -n "$common" ] || fail "the dump has none of the files in $1/$path"
    while :; do
        chown -h --reference="_data/$path" "staging/$path"
        chmod --reference="_data/$path" "staging/$path"
        [ "$path" != . ] || break
        path=$(dirname "$path")
    done
}

# Succeeds if the timer has yet to save the volume somewhere.
is_pending() {
    [ -e "$1/.backup/copy-$(copy_id "$1")" ] || return 0
    for place in "${!urls[@]}"; do [ "$place" = "$self" ] || ! is_due "$1" "$place" || return 0; done
    return 1
}

# Prints a line for each volume: its name, since when it needs these backups, and the error of the last attempt.
# The time is 0 if no backup is pending, so that one which a repository has lost is overdue at once.
do_attempts() {
    has_engine || return 0
    enter
    local stopped=
    systemctl -q is-active $name.timer || stopped="$name.timer is stopped; \`pulumi up --refresh\` starts it"
    for marker in */_data.marker; do
        volume=${marker%/*} since=0
        ! is_pending "$volume" || since=$(stat -c %Y "$marker" "$here/settings" | sort -n | tail -n 1)
        echo "$volume $since ${stopped:-$(cat "$volume/.backup/error" 2>/dev/null || :)}"
    done
}
