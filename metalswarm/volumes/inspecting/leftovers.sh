# delete or reuse the volumes that a stack has left
#
# Arguments: COMMAND DATA_DIRECTORY [ARGUMENT...]. Unlike volume.sh, this works while the Docker Engine is stopped.
# shellcheck shell=sh

action=$1
cd -- "$2/volumes" || exit
shift 2

# remove VOLUME... A running engine must forget them too, and knows whether a container needs one.
do_remove() {
    docker --host unix:///var/run/docker.sock volume rm -- "$@" >/dev/null
}

# delete VOLUME... The remains of an interrupted deletion must not be taken for a complete copy.
do_delete() {
    for name; do
        if mountpoint -q -- "$name/_data"; then
            echo "$PWD/$name/_data is a mount point; unmount it first" >&2
            exit 1
        fi
    done
    for name; do
        rm -f -- "$name"/*.marker
        for copy in "$name"/*; do
            if [ -d "$copy" ]; then mv -T -- "$copy" "$(mktemp -d -- "$name/incoming-XXXX")"; fi
        done
        rm -rf --one-file-system -- "$name"
    done
}

# reuse VOLUME COPY, with the new marker on standard input. The copy becomes the one that containers mount.
do_reuse() {
    cd -- "$1" || exit
    cat >_data.new
    sync _data.new
    if [ "$2" != _data ]; then
        mv -T -- "$2" _data
        rm -f -- "$2.marker"
    fi
    mv -T _data.new _data.marker
    sync .
}

"do_$action" "$@"
