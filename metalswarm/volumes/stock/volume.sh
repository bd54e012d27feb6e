# measure or change a volume
#
# Arguments: COMMAND VOLUME [ARGUMENT...]. The class Volume in copies.py describes the commands.
# shellcheck shell=sh

action=$1
name=$2
shift 2

docker() { command docker --host unix:///var/run/docker.sock "$@"; }

# Changes to the volume's own directory, which contains its copies.
enter() {
    path=$(docker volume inspect --format '{{.Mountpoint}}' "$name")
    cd -- "${path%/_data}" || exit
}

# add COPY
add() {
    [ ! -d "$1" ] || return 0
    rm -f "$1.marker"
    mkdir "$1"
}

# rename OLD NEW. The copy has its marker at every moment.
rename() {
    [ ! -d "$2" ] || rmdir "$2"
    rm -f "$2.marker"
    [ ! -e "$1.marker" ] || ln "$1.marker" "$2.marker"
    mv -T "$1" "$2"
    rm -f "$1.marker"
    sync .
}

# measure PATH. Files may vanish meanwhile, so the exit statuses of du and find are ignored.
#
# `du --time` of uutils 0.8 overlooks files. Directories count too, because deleting or renaming a file is a write.
do_measure() {
    size=$(du -sB1 -- "$1/" | cut -f 1)
    written=$(find "$1/" -printf '%T@\n' | awk -F . 'NR == 1 || $1 > newest { newest = $1 } END { print newest }')
    if [ -z "$size" ] || [ -z "$written" ]; then exit 1; fi
    echo "size $size"
    echo "written $written"
}

do_free() {
    df -B1 --output=avail "$(docker info --format '{{.DockerRootDir}}')/volumes" | tail -n 1
}

# create COPY [OPTION...]
do_create() {
    copy=$1
    shift
    docker volume create "$@" "$name" >/dev/null
    enter
    add "$copy"
    printf %s "$PWD/$copy"
}

do_reopen() {
    docker volume inspect "$name" >/dev/null 2>&1 || return 0
    enter
    add _data
}

# mark COPY, with the marker on standard input
do_mark() {
    enter
    cat >"$1.new"
    sync "$1.new"
    mv -T "$1.new" "$1.marker"
    sync .
}

# rename OLD NEW
do_rename() {
    enter
    [ -d "$1" ] || return 0
    rename "$1" "$2"
}

# set_aside COPY KIND
do_set_aside() {
    enter
    [ -d "$1" ] || return 0
    if rmdir "$1" 2>/dev/null; then
        rm -f "$1.marker"
    else
        rename "$1" "$(mktemp -d "$2-$(date +%F)-XXXX")"
    fi
}

# take ANONYMOUS_VOLUME. That volume is left without `_data`, which tells the next update that this step is done.
do_take() {
    enter
    [ -d "../$1/_data" ] || return 0
    rm -f _data.marker
    mv -T "../$1/_data" _data
    sync . "../$1"
}

# split COPY NEW_VOLUME
do_split() {
    enter
    docker volume create "$2" >/dev/null
    mv -T "$1" "../$2/_data"
    sync "../$2"
}

# delete COPY. The remains of an interrupted deletion must not be taken for a complete copy.
do_delete() {
    enter
    [ -d "$1" ] || return 0
    rm -f "$1.marker"
    gone=$(mktemp -d incoming-XXXX)
    mv -T "$1" "$gone"
    rm -rf --one-file-system "$gone"
    ls -d ./*/ >/dev/null 2>&1 || add _data
}

"do_$action" "$@"
