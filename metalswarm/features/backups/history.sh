# shellcheck shell=bash disable=SC2154
# The commands of backup.sh that copy backups between repositories. restic skips those that it has copied before.
#
# $state/lacks/KEEPER lists the snapshots that this keeper has yet to get from another one. An empty file means all.

# Prints the password that opens the repository on this host's disk, which may have missed a new seed. Prints nothing
# if the repository belongs to another cluster.
disk_password() {
    local password said
    while read -r password; do
        if said=$(on_disk "$password" cat config 2>&1); then
            echo "$password"
            return
        fi
        [[ $said == *"wrong password"* ]] || fail "$(brief <<<"$said")"
    done <"$here/passwords"
}

on_disk() { RESTIC_PASSWORD=$1 restic --no-cache --no-lock --repo "$state/repository" "${@:2}" </dev/null; }

# Prints the snapshots on this host's disk, whether or not it serves them.
do_holdings() {
    local password
    password=$(disk_password)
    if [ -n "$password" ]; then on_disk "$password" snapshots --json; else echo '[]'; fi
}

# copy_snapshots PASSWORD REPOSITORY PLACE SNAPSHOT...
copy_snapshots() {
    # This takes a lock, and so fails soon if the place is full or unreachable. A copy would retry for a long time.
    limit=45 patiently at "$3" cat config || return
    RESTIC_FROM_PASSWORD=$1 RESTIC_FROM_REPOSITORY=$2 patiently at "$3" copy --quiet --no-cache --no-lock "${@:4}"
}

# send PLACE: copies the snapshots in the file `snapshots` from this host's disk.
do_send() {
    local password snapshots
    password=$(disk_password)
    mapfile -t snapshots <"$here/snapshots"
    copy_snapshots "$password" "$state/repository" "$1" "${snapshots[@]}"
}

fill_from() {
    local snapshots said
    mapfile -t snapshots <"$state/lacks/$1"
    if ! said=$(do_probe "$1" 2>&1); then
        ((${#snapshots[@]})) || return 0 # it has never answered, which `status` reports by itself
        fail "$said"
    fi
    copy_snapshots "$RESTIC_PASSWORD" "${urls[$1]}" "$self" "${snapshots[@]}" && rm "$state/lacks/$1"
}

# Gets the backups that this keeper lacks. The hourly maintenance repeats it until it has them.
do_fill() (
    [[ -n $listen && -d $state/lacks ]] || exit 0
    exec 8<"$state/lacks"
    flock 8
    local file keeper said errors=
    for file in "$state"/lacks/*; do
        keeper=${file##*/}
        if [ -z "${urls[$keeper]:-}" ]; then
            rm "$file"
        elif ! said=$(fill_from "$keeper" 2>&1); then
            errors+="${errors:+; }it lacks the earlier backups of $keeper: $(brief <<<"$said")"
        fi
    done
    printf %s "$errors" >"$state/lacks/.error"
    [ -z "$errors" ] || fail "$errors"
)

do_fill_later() { systemctl restart --no-block "$name-check.service"; }
