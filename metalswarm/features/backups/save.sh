# The commands of backup.sh that take backups. They run in Docker's directory of volumes.
#
# restic uploads VOLUME/staging, a consistent copy of VOLUME/_data. VOLUME/.backup has the ID of that copy, the last
# error, and for each place a file with its repository and the time of the last backup.
#
# The volumes that containers write together are a group, and share a snapshot. The groups of a Docker stack share one
# pause and one time.
#
# backup.sh and the settings assign the variables. Lists of volumes, places and IDs are strings of words.
# shellcheck shell=bash disable=SC2154,SC2034,SC2046,SC2086

paused=/run/$name.paused-${INVOCATION_ID:-}
upload_failed=75 first_delay=300 patience=900

is_excluded() { [[ " $excluded " == *" $1 "* ]]; }

# is_target PLACE: succeeds if the volumes of this host are saved there.
is_target() { [[ $1 != "$self" || -n $chosen ]]; }

# Prints the last ID in the marker, or nothing if the volume needs no backup here. Its first part is the series.
copy_id() {
    [[ -d $1/_data && -e $1/_data.marker ]] && ! is_excluded "$1" || return 0
    sed -En 's/.*"([^"]+)"\].*/\1/p' "$1/_data.marker"
}

# Prints a line for each container that can write one of the volumes: ID, state, and all volumes that it can write.
volume_writers() {
    local ids format='{{.Id}} {{.State.Status}} '
    format+='{{range .Mounts}}{{if and .RW (eq .Type "volume")}}{{.Name}} {{end}}{{end}}'
    ids=$(docker ps --quiet "${@/#/--filter=volume=}")
    [ -z "$ids" ] || docker inspect --format "$format" $ids | { grep -F "$(printf ' %s \n' "$@")" || :; } | sort
}

# Prints ID and state of each container that can write the data of the volumes.
writers() {
    local volume
    {
        volume_writers "$@" | cut -d ' ' -f -2
        for volume; do ! is_pin "$volume" || pin_writers "$volume"; done
    } | sort -u
}

# Prints the paths that have the data of the volumes.
sources_of() {
    local volume
    for volume; do
        if is_pin "$volume"; then directories_of "$volume"; else echo "$volume/_data"; fi
    done
}

group_of() {
    local group=$1 before='' mounted volume
    while [[ $group != "$before" && -z ${dumps[$1]:-} ]]; do
        before=$group
        mounted=$(volume_writers $group | cut -d ' ' -f 3-)
        group=$(for volume in $group $mounted; do
            [[ -z $(copy_id "$volume") || -n ${dumps[$volume]:-} ]] || echo "$volume"
        done | sort -u)
    done
    echo $group
}

# Prints a name that the groups with a common pause share. A dump needs no pause.
application_of() {
    local filter=volume=$1 stack
    [ -z "${dumps[$1]:-}" ] || { echo "dump of $1"; return; }
    ! is_pin "$1" || filter=label=com.docker.swarm.service.name=${1%.pinned}
    stack=$(docker ps --all --format '{{.Label "com.docker.stack.namespace"}}' --filter "$filter" | sort | tail -n 1)
    # Without a container, only the volume's name tells its stack.
    echo "${stack:-${1%%_*}}"
}

# is_due VOLUME PLACE
is_due() {
    local saved=$1/.backup/saved-$2
    (($(modified "$saved") / interval != $(date +%s) / interval)) || [ "$(<"$saved")" != "$(repository_at "$2")" ]
}

do_resume() {
    local id
    rm -f "$waiting" # a command that still waits writes it again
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
    for paused in /run/"$name".paused-*; do do_resume; done
    enter
    for volume in */.backup */_data.marker; do
        volume=${volume%/*}
        id=$(copy_id "$volume")
        [ -z "$id" ] || [ ! -e "$volume/.backup/copy-$id" ] || continue
        rm -rf --one-file-system -- "$volume/staging" "$volume/.backup"
        [ -z "$id" ] || { mkdir "$volume/.backup"; touch "$volume/.backup/copy-$id"; }
    done
    for volume in *.pinned/.backup; do note_directories "${volume%/*}"; done
}

do_due() {
    unlock_after_boot
    has_engine || return 0
    watch_repositories
    begin
    local volumes=(*/.backup)
    back_up due "${volumes[@]%/*}"
    back_up_state
}

do_now() {
    begin
    for volume; do
        [ -d "$volume/.backup" ] || fail "$volume was deleted, or is not bound to this host; see \`metalswarm status\`"
    done
    back_up now "$@"
    return $failed
}

# wanted_places due|now VOLUME: prints the places at which the volume has to be saved.
wanted_places() {
    local place
    if [ "$1" = due ]; then
        (($(modified "$2/.backup/retry") <= $(date +%s))) || return 0
        ! is_pin "$2" || [ -e "$2/directories" ] || return 0 # its service has yet to start
    fi
    for place in "${!urls[@]}"; do
        is_target "$place" || continue
        if [ "$1" = now ] || is_due "$2" "$place"; then echo "$place"; fi
    done
}

# back_up due|now VOLUME...
back_up() {
    local mode=$1 volume places group groups application grouped=''
    local -A refusals=() groups_of=() places_of=()
    failed=0
    for volume in "${@:2}"; do
        [[ "$grouped " != *" $volume "* ]] || continue
        places=$(wanted_places "$1" "$volume")
        [ -n "$places" ] || continue
        group=$(group_of "$volume")
        grouped+=" $group"
        application=$(application_of "$volume")
        groups_of[$application]+=$group,
        places_of[$application]+=$places$'\n'
    done
    for application in "${!groups_of[@]}"; do
        IFS=, read -ra groups <<<"${groups_of[$application]}"
        back_up_application "$(sort -u <<<"${places_of[$application]}")" "${groups[@]}"
    done
}

# back_up_application PLACES GROUP...
back_up_application() {
    local place places='' refused='' error='' status=0
    for place in $1; do
        [ -n "${refusals[$place]+asked}" ] || refusals[$place]=$(refusal "$place")
        if [ -n "${refusals[$place]}" ]; then refused+="${refusals[$place]} "; else places+=" $place"; fi
    done
    shift
    [ -z "$places" ] || attempt "$places" "$@"
    if ((status == 0 || status == upload_failed || $# == 1)); then
        report "$*" "$refused$error"
    else
        back_up_separately "$places" "$refused" "$error" "$@"
    fi
}

# back_up_separately PLACES REFUSALS CAUSE GROUP...: one volume that cannot be copied must not cost the others theirs.
back_up_separately() {
    local group error status errors=''
    for group in "${@:4}"; do
        attempt "$1" "$group"
        report "$group" "$2$error"
        errors+=$error
    done
    [ -n "$errors" ] || report "${*:4}" "${2}saved at different times, because $3"
}

# attempt PLACES GROUP...: sets `status` and `error`.
attempt() {
    local said
    status=0 error=''
    said=$(bash "$0" save "$@" 2>&1) || status=$?
    if ((status)); then error=$(brief <<<"${said:-killed}"); else echo "${*:2}:" $said; fi
    do_resume
}

# Succeeds for an error that a release, a move, a peak of load, or the setup or reboot of a keeper causes.
is_passing() {
    [[ $1 == *"during the copy"* || $1 == *"is being moved"* || $1 == *"moved or replaced meanwhile"* ]] ||
        [[ $1 == *"in the pause"* ]] ||
        [[ -z $at_url && ($1 == *"its server does not answer"* || $1 == *"its login is refused"*) ]]
}

# is_withheld VOLUME ERROR: the timer tries again, so it reports a passing error only when that has lasted.
is_withheld() {
    local first=$1/.backup/disturbed
    if [ "$mode" = due ] && is_passing "$2"; then
        [ -e "$first" ] || touch "$first"
        (($(date +%s) - $(modified "$first") < patience))
    else
        rm -f "$first"
        return 1
    fi
}

# report VOLUMES ERROR
report() {
    local volume
    for volume in $1; do is_withheld "$volume" "$2" || echo "$2" >"$volume/.backup/error"; done
    [ -z "$2" ] || { echo "$1: $2" >&2; failed=1; }
}

# Prints why a place accepts no backup now. No container pauses for it.
refusal() {
    local limit=45 said
    said=$(opening "$1" await_lock "$1" 2>&1) || echo "$1: $said"
}

await_lock() { at "$1" unlock --quiet >/dev/null && patiently at "$1" cat config; }

# postpone SECONDS VOLUME...: the timer leaves the volumes alone for that time.
postpone() {
    local volume
    for volume in "${@:2}"; do
        echo "$1" >"$volume/.backup/retry"
        touch -d "@$(($(date +%s) + $1))" "$volume/.backup/retry"
    done
}

# Each attempt pauses the service, so the delay doubles until one succeeds, up to half an interval.
back_off() {
    local volume delay
    for volume; do
        delay=$(cat "$volume/.backup/retry" 2>/dev/null || :)
        delay=$((delay ? 2 * delay : first_delay))
        postpone $((delay < interval / 2 ? delay : interval / 2)) "$volume"
    done
}

# A move renews the marker first, and a restore replaces it.
check_unmoved() {
    for volume; do
        [ -e "$volume/.backup/copy-$(copy_id "$volume")" ] || fail "$volume was moved or replaced meanwhile"
        ! grep -qsxF "[volume-$volume]" /run/metalswarm-move/rsyncd.conf || fail "$volume is being moved"
        ! is_pin "$volume" || check_pin "$volume"
    done
}

# Files vanish while du reads a directory that is in use.
size() { { du -DscB1 -- /dev/null "$@" 2>/dev/null || :; } | tail -n 1 | cut -f 1; }

milliseconds() { echo $((${EPOCHREALTIME/./} / 1000)); }

# save PLACES GROUP...
do_save() {
    local places=$1 volumes sources group needed status=0
    shift
    read -ra volumes <<<"$*"
    check_unmoved "${volumes[@]}"
    reserve=$(reserve_in . 1)
    mapfile -t sources < <(sources_of "${volumes[@]}")
    copies=("${volumes[@]/%//staging}")
    trap '(($(free_bytes .) >= reserve)) || rm -rf --one-file-system -- "${copies[@]}"' EXIT
    needed=$(($(size "${sources[@]}") - $(size "${copies[@]}") + reserve))
    if ((needed >= $(free_bytes .))); then
        postpone $first_delay "${volumes[@]}" # measuring reads all directories
        fail "needs $(numfmt --to=iec-i $needed)B free in $PWD (backup.volumes.reserve)"
    fi
    # In advance, because this process may be killed.
    back_off "${volumes[@]}"
    containers=$(writers "${volumes[@]}")
    if [[ -n ${dumps[$1]:-} && -n $containers ]]; then
        [[ $containers != *$'\n'* ]] || fail "a dump needs one container that writes $1, but there are several"
        moment=$(date +%s)
        guarded 0 dump "$1" "${containers%% *}" || fail "(backup.volumes.dump)"
    else
        stage "${volumes[@]}"
    fi
    for group; do upload "$places" $group; done
    return $status
}

# upload PLACES VOLUME...: saves the staged copies with the time `moment`. A failure sets `status`.
upload() {
    local places=$1 series='' tags=metalswarm=$owner inherited='' place volume id taken complete=yes
    shift
    for volume; do
        id=$(copy_id "$volume")
        series+=+$volume.${id%%.*}
        # A former stack of this host may have left the volume, and then the earlier backups of its series are not ours.
        [ ! "$volume/_data.marker" -ot "$here/since" ] || inherited=,metalswarm-inherited
    done
    check_unmoved "$@"
    taken=$(date -d "@$moment" '+%F %T')
    for place in $places; do
        if ! patiently at "$place" backup --quiet --cleanup-cache --host "${series#+}" --time "$taken" \
            --tag "$tags$inherited" "${@/%//staging}"; then
            status=$upload_failed complete=''
            continue
        fi
        for volume; do
            repository_at "$place" >"$volume/.backup/new"
            touch -d "@$moment" "$volume/.backup/new"
            mv "$volume/.backup/new" "$volume/.backup/saved-$place"
        done
        echo "saved on $place;"
    done
    [ -z "$complete" ] || postpone 0 "$@"
}

too_slow() { fail "the copy took longer than $max_pause s $1; increase backup.volumes.max_pause, or name a dump command"; }

stage() {
    local began status=0 running
    guarded 0 copy_live "$@"
    check_unmoved "$@"
    containers=$(writers "$@")
    running=$(sed -n 's/ running$//p' <<<"$containers")
    [ -z "$running" ] || echo "$running" >"$paused"
    began=$(milliseconds)
    moment=$((began / 1000))
    guarded "$max_pause" copy_paused "${containers// running/ paused}" "$@" 2>"$1/.backup/log" || status=$?
    do_resume
    case $status in
    0) echo "paused for $(($(milliseconds) - began)) ms;" ;;
    124 | 137) too_slow "in the pause" ;;
    *) fail "$(<"$1/.backup/log")" ;;
    esac
}

copy_exactly() { rsync --archive --hard-links --acls --xattrs --sparse --numeric-ids --modify-window=-1 "$@"; }

# refresh VOLUME TOLERATED: updates `staging`. TOLERATED is a pattern for the exit status of rsync.
refresh() (
    cd -- "$1" || exit
    mkdir -p staging
    [ -e .backup/staged ] || touch -d @0 .backup/staged
    if is_pin "$1"; then refresh_pin "$2"; else mirror _data staging "$2"; fi
)

# mirror SOURCE TARGET TOLERATED
#
# Of the writes to a mapped page, only the first after a sync changes the file's times. So each pass drops the copies
# of all files that were touched since the sync before the previous pass, even if size and time are the same.
mirror() {
    local changed=$PWD/.backup/changed
    mkdir -p "$2"
    # -ignore_readdir_race does not cover directories that vanish.
    find "$1/" -ignore_readdir_race -type f -cnewer .backup/staged -printf '%P\0' >"$changed" 2>.backup/errors ||
        { [ -s .backup/errors ] && ! grep -qvx "find: '.*': No such file or directory" .backup/errors; } ||
        fail "cannot list the files of $1: $(<.backup/errors)"
    sort -zo "$changed" "$changed"
    # A directory may have been a symbolic link when it was staged. find follows none, so list the staged files too.
    (cd "$2" && find . -type f -printf '%P\0' | sort -z | comm -z12 - "$changed" | xargs -0r rm --)
    # shellcheck disable=SC2053 # a pattern
    copy_exactly --delete "$1/" "$2/" || [[ $? == $3 ]]
}

# Each pass after the first has about the work of the copy in the pause. If none is fast enough, nothing is paused.
do_copy_live() {
    local pass began spent allowed
    printf -v allowed %.0f "${max_pause}e3"
    allowed=$((allowed > 4000 ? allowed - 2000 : allowed / 2)) # Docker's commands and the checks need the rest
    for pass in 1 2 3 4; do
        spent=0
        for volume; do
            touch -d '1 second ago' "$volume/.backup/next"
            sources_of "$volume" | while IFS= read -r path; do [[ ! -d $path && ! -f $path ]] || sync -f "$path"; done
            began=$(milliseconds)
            refresh "$volume" '2[34]' # files have changed or vanished
            spent=$((spent + $(milliseconds) - began))
            mv "$volume/.backup/next" "$volume/.backup/staged"
        done
        ((pass == 1 || spent >= allowed)) || return 0
    done
    postpone $((interval / 2)) "$@"
    too_slow "without a pause"
}

# copy_paused CONTAINERS VOLUME...
do_copy_paused() {
    local before=$1 after written path
    shift
    # Without its own timeout, the client is killed with this process.
    [ ! -e "$paused" ] || command docker --host unix:///var/run/docker.sock pause $(<"$paused") >/dev/null
    touch "$1/.backup/frozen"
    for volume; do refresh "$volume" 0; done
    # Swarm wakes a paused container in order to stop it, and may start another one.
    after=$(writers "$@")
    [ "$after" = "$before" ] || fail "a container ran during the copy"
    while IFS= read -r path; do
        written=$(find -H "$path" -cnewer "$1/.backup/frozen" -print -quit)
        [ -z "$written" ] || fail "$written was written during the copy"
    done < <(sources_of "$@")
}

# await_dump PROCESS. A dump that hangs would block the backups of all volumes on this host.
await_dump() {
    local before='' now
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
    cd -- "$1" || exit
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
    for place in "${!urls[@]}"; do ! is_target "$place" || ! is_due "$1" "$place" || return 0; done
    return 1
}

stopped_timer() { systemctl -q is-active $name.timer || echo "$name.timer is stopped; \`pulumi up --refresh\` starts it"; }

# Prints a line for each volume: its name, since when it needs these backups, and the error of the last attempt.
# The time is 0 if no backup is pending, so that one which a repository has lost is overdue at once.
do_attempts() {
    has_engine || return 0
    enter
    local stopped wait
    wait=$(cat "$waiting" 2>/dev/null || :)
    stopped=$(stopped_timer)
    for marker in */_data.marker; do
        volume=${marker%/*} since=0
        ! is_pending "$volume" || since=$(for file in "$marker" "$here/settings" "$volume/directories"; do
            modified "$file"
        done | sort -n | tail -n 1)
        echo "$volume $since ${stopped:-${wait:-$(cat "$volume/.backup/error" 2>/dev/null || :)}}"
    done
}
