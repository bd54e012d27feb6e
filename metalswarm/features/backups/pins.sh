# The commands of backup.sh for the directories of pinned services. They run in Docker's directory of volumes.
#
# The empty volume SERVICE.pinned stands for these directories. Each copy of it has an entry for each of them, named
# after its path. A single file that is mounted counts as a directory here.
# shellcheck shell=bash disable=SC2154 # backup.sh and the settings assign the variables
# shellcheck disable=SC2030,SC2031 # read_fields assigns its variables anew in each loop

is_pin() { [[ $1 == *.pinned ]]; }

# is_within PATH DIRECTORY
is_within() { [[ $1/ == "$2"/* ]]; }

overlap() { is_within "$1" "$2" || is_within "$2" "$1"; }

# read_fields NAME...: like `read -r`, but the last field keeps the blanks at its end.
read_fields() {
    local rest
    IFS= read -r rest || return
    while (($# > 1)); do
        printf -v "$1" %s "${rest%% *}"
        rest=${rest#* }
        shift
    done
    printf -v "$1" %s "$rest"
}

# Prints srv+wiki for /srv/wiki.
entry_of() {
    local entry=${1#/}
    entry=${entry//\%/%25}
    entry=${entry//+/%2B}
    echo "${entry//\//+}"
}

# Succeeds for sockets, system paths, and paths that the user has excluded.
is_skipped() {
    local skipped
    [[ $1 == /[!/]* && $1 != *.sock && $1 != *.socket ]] || return 0
    for skipped in "${skipped_paths[@]}"; do
        ! is_within "$1" "$skipped" || return 0
    done
    return 1
}

# Prints a line for each writable mount of containers: ID, state, the volume's name or `-`, and the path on the host.
mounts_of() {
    # shellcheck disable=SC2016 # a template of Docker
    local format='{{range .Mounts}}{{if .RW}}{{$.Id}} {{$.State.Status}} '
    format+='{{if eq .Type "volume"}}{{.Name}}{{else}}-{{end}} {{println .Source}}{{end}}{{end}}'
    docker inspect --format "$format" "$@"
}

# Prints the `device` of a local volume, unless the volume is excluded or disposable.
device_of() {
    local format='{{if and (eq .Driver "local") (ne (index .Labels "metalswarm.disposable") "true")}}'
    format+='{{index .Options "device"}}{{end}}'
    is_excluded "$1" || docker volume inspect --format "$format" "$1"
}

# Writes PIN/directories from the service's newest container: for each, the volume's name or `-`, and the path.
# The list outlasts the containers, so a stopped service keeps its backups. A change makes a backup due.
note_directories() {
    local container listed volume path
    container=$(docker ps --quiet --latest --filter "label=com.docker.swarm.service.name=${1%.pinned}")
    [ -n "$container" ] || return 0
    listed=$(mounts_of "$container" | while read_fields _ _ volume path; do
        [[ -z $volume || $volume == - ]] || path=$(device_of "$volume")
        is_skipped "$path" || echo "$volume $(realpath -ms -- "$path")"
    done | sort -u)
    [[ ! -e $1/directories || $listed != "$(<"$1/directories")" ]] || return 0
    rm -f -- "$1"/.backup/saved-* "$1/.backup/retry"
    printf %s "${listed:+$listed$'\n'}" >"$1/directories.new"
    mv -T -- "$1/directories.new" "$1/directories"
}

directories_of() {
    local path
    while read_fields _ path; do is_skipped "$path" || echo "$path"; done <"$1/directories"
}

# pin_has PIN VOLUME PATH: succeeds if a mount reaches one of the pin's directories.
pin_has() {
    local volume path
    while read_fields volume path; do
        if [ "$2" = - ]; then
            is_skipped "$3" || ! overlap "$3" "$path" || return 0
        elif [ "$2" = "$volume" ]; then
            return 0
        fi
    done <"$1/directories"
    return 1
}

# Prints ID and state of each container that can write a directory of the pin. Other services may share it.
pin_writers() {
    local ids id status volume path
    ids=$(docker ps --quiet)
    [[ -n $ids && -s $1/directories ]] || return 0
    # shellcheck disable=SC2086 # a list of IDs
    mounts_of $ids | while read_fields id status volume path; do
        ! pin_has "$1" "$volume" "$path" || echo "$id $status"
    done
}

# The copy of such a directory would contain itself.
check_apart() {
    local own
    for own in "$PWD" "$state" "$here/settings"; do
        ! overlap "$(realpath -m -- "$1")" "$(realpath -m -- "$own")" ||
            fail "$1 overlaps $own; add it to backup.volumes.exclude"
    done
}

check_pin() {
    local path
    [ -e "$1/directories" ] || fail "the directories of ${1%.pinned} are unknown until it has run on this host"
    [ -z "$(ls -A -- "$1/_data")" ] || fail "$1 is being restored"
    while IFS= read -r path; do
        [ -e "$path" ] || fail "$path is missing"
        check_apart "$path"
    done < <(directories_of "$1")
}

# refresh_pin TOLERATED: updates `staging` in the pin's own directory.
refresh_pin() {
    local path staged
    local -A wanted=()
    while IFS= read -r path; do
        staged=staging/$(entry_of "$path")
        wanted[$staged]=yes
        [[ -d $path && -d $staged ]] || rm -rf --one-file-system -- "$staged"
        if [ -d "$path" ]; then
            mirror "$path" "$staged" "$1"
        else
            copy_exactly --copy-links "$path" "$staged"
        fi
    done < <(directories_of .)
    for staged in staging/* staging/.[!.]*; do
        [ -n "${wanted[$staged]:-}" ] || rm -rf --one-file-system -- "$staged"
    done
}

# check_room PATH BYTES
check_room() {
    local path=$1 needed=$(($2 + reserve))
    until [ -e "$path" ]; do path=$(dirname -- "$path"); done
    (($2 <= 0 || needed < $(free_bytes "$path"))) ||
        fail "needs $(numfmt --to=iec-i $needed)B free in $path (backup.volumes.reserve)"
}

# check_entry ENTRY PATH MODE
check_entry() {
    [ ! -L "$1" ] || fail "the copy of $2 is a symbolic link"
    check_apart "$2"
    [ -e "$2" ] || return 0
    [[ -d $1 && -d $2 || -f $1 && -f $2 ]] || fail "$2 and its copy are not both directories or both files"
    [[ $3 == replace || -z $(find -H "$2" ! -type d -print -quit) ]] || fail "$2 has other files; move them away"
}

# plan_exchange PIN COPY replace|fill PATH...: checks that the copy can take the place of these directories, and notes
# them for `exchange`. Prints those that the copy lacks.
#
# The paths come from the service, and never from a snapshot, which any member can write.
do_plan_exchange() {
    local pin=$1 copy=$2 mode=$3 path entry live growth needed=0
    enter
    : >"$pin/exchange"
    for path in "${@:4}"; do
        entry=$pin/$copy/$(entry_of "$path")
        if [[ ! -d $entry && ! -f $entry ]]; then
            [[ -e $path && ! -d $path && ! -f $path ]] || echo "$path"
            continue
        fi
        check_entry "$entry" "$path" "$mode"
        live=$(size "$path")
        growth=$(($(size "$entry") - live))
        check_room "$path" $growth
        needed=$((needed + live + (growth > 0 ? growth : 0)))
        echo "$path" >>"$pin/exchange"
    done
    [[ -s $pin/exchange || -z $(ls -A -- "$pin/$copy") ]] || fail "the copy has none of the directories ${*:4}"
    check_room "$PWD" $needed
    sync -f -- "$pin"
}

# overwrite SOURCE TARGET. The target may be a mount point or a link, so it is never renamed.
overwrite() {
    local method=--inplace
    if [ -d "$1" ]; then
        mkdir -p -- "$2"
        # Writing in place needs no space, but would also change the other names of a file with hard links.
        [ -z "$(find "$2/" -type f -links +1 -print -quit)" ] || method=--no-inplace
        copy_exactly --checksum "$method" --delete-before "$1/" "$2/"
    else
        mkdir -p -- "${2%/*}/"
        copy_exactly --checksum --inplace --copy-links "$1" "$(realpath -m -- "$2")"
    fi
    sync -f -- "$2"
}

# keep_present PIN COPY
keep_present() {
    local path entry
    mkdir -p -- "$1/_data"
    while IFS= read -r path; do
        entry=$(entry_of "$path")
        [[ -e $path && -e $1/$2/$entry && ! -e $1/_data/$entry ]] || continue
        rm -rf --one-file-system -- "$1/incoming-exchange"
        overwrite "$path" "$1/incoming-exchange"
        mv -T -- "$1/incoming-exchange" "$1/_data/$entry"
    done <"$1/exchange"
    sync -f -- "$1"
}

# put_in_place PIN COPY
put_in_place() {
    local path entry
    while IFS= read -r path; do
        entry=$1/$2/$(entry_of "$path")
        rm -rf --one-file-system -- "$1/incoming-exchange"
        [ -e "$entry" ] || continue
        overwrite "$entry" "$path"
        # A second attempt must not take a half-deleted entry for the data.
        mv -T -- "$entry" "$1/incoming-exchange"
    done <"$1/exchange"
    rm -rf --one-file-system -- "$1/incoming-exchange"
    # The service no longer mounts the rest, which may exist nowhere else.
    find "$1/$2" -mindepth 1 -maxdepth 1 -exec mv -t "$1/_data" -- {} +
}

# exchange PIN/COPY...: copies the present directories to PIN/_data, and moves the entries of COPY into their place.
# The caller then switches the two like the copies of any volume. It continues after an interruption.
do_exchange() {
    local copy
    enter
    # Pins may share a directory, so all are kept before the first one changes.
    for copy; do keep_present "${copy%/*}" "${copy#*/}"; done
    for copy; do put_in_place "${copy%/*}" "${copy#*/}"; done
}
