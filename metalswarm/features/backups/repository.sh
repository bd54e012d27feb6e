# The commands of backup.sh for repositories.
# shellcheck shell=bash disable=SC2154,SC2164,SC2015 # backup.sh sets the variables and -e; `A && B || fail` is meant

as_keeper=(setpriv "--reuid=$name" "--regid=$name" --clear-groups)

# at PLACE ARGUMENT...: runs restic, for at most $limit seconds. After SIGINT, it removes its lock.
at() { RESTIC_REPOSITORY=${urls[$1]} timeout --foreground -v -s INT -k 3 "${limit:-0}" restic "${options[@]}" "${@:2}"; }

# Runs restic with the right to delete: on a keeper's own directory, or on the URL.
own() {
    if [ -n "$listen" ]; then
        "${as_keeper[@]}" restic --no-cache --repo "$state/repository" "$@"
    else
        at "${!urls[@]}" "$@"
    fi
}

# Repeats a command for 10 minutes while the repository is locked. restic 0.14 has no --retry-lock.
patiently() {
    local said end=$((SECONDS + 600))
    until said=$("$@" 2>&1); do
        if [[ $said != *"already locked"* ]] || ((SECONDS >= end)); then
            rm -f "$waiting"
            brief <<<"$said" >&2
            return 1
        fi
        echo "waiting for the repository, which is $(lock_owner <<<"$said")" >"$waiting"
        sleep 5
    done
    rm -f "$waiting"
}

lock_owner() {
    sed -En 's/.*already (locked .*by PID [0-9]+ on [^ ]+).*/\1/p; s/^lock was created at (.{19}).*/since \1/p' |
        tail -n 2 | paste -sd ' '
}

# Prints the kind of an error of restic, from which `status` and the notifications choose their text.
cause_of() {
    case ${1,,} in
    *"already locked"*) echo "the repository is locked" ;;
    *"access key id"* | *"request signature"* | *"access denied"* | *"(401)"* | *"(403)"* | *"denied (publickey"*)
        echo "its login is refused" ;;
    *"bucket does not exist"* | *"open config file"*"does not exist"* | *"open config file"*"no such file"*)
        echo "the repository is gone" ;;
    *x509:*) echo "its certificate is not trusted" ;;
    *"dial tcp"* | *"connect to host"* | *"resolve hostname"* | *"i/o timeout"* | *"sending signal int"* | *"time limit"*)
        echo "its server does not answer" ;;
    esac
}

# opening PLACE COMMAND...: runs a command that opens a repository, and prints the cause of a failure first.
#
# A URL without a repository is noted, so that a refresh finds it and needs no connection to that server.
opening() {
    local said cause gone=$state/id-$1.gone
    if { said=$("${@:2}" 2>&1 >&3); } 3>&1; then
        rm -f "$gone"
        return
    fi
    cause=$(cause_of "$said")
    [[ $cause != *gone || -z $at_url ]] || { mkdir -p "$state" && touch "$gone"; }
    echo "${cause:+$cause: }$(brief <<<"$said")" >&2
    return 1
}

# Prints the URL of a place without its login.
address_of() { echo "${urls[$1]/\/\/*@/\/\/}"; }

# probe PLACE: opens its repository, and notes if that is no longer the one which this host has known.
do_probe() {
    local id known=$state/id-$1
    id=$(limit=${limit:-45} opening "$1" at "$1" cat config --no-lock | grep -Eo '[0-9a-f]{64}') || return
    mkdir -p "$state"
    [[ ! -s $known || $(<"$known") == "$id" ]] || echo " $id" >"$state/replaced-$1"
    echo "$id" >"$known"
    address_of "$1" >"$known.url"
}

# Probes each place every 15 minutes. A failure is left to the next backup, which records it.
watch_repositories() {
    local place limit=20
    mkdir -p "$state"
    for place in "${!urls[@]}"; do
        (($(date +%s) - $(modified "$state/id-$place") > 900)) || continue
        do_probe "$place" 2>/dev/null || touch "$state/id-$place"
    done
}

# repository_at PLACE: prints a text that changes with its address, and when a new repository takes that address.
repository_at() { echo "$(address_of "$1")$(cat "$state/replaced-$1" 2>/dev/null || :)"; }

# Prints the ID of the key that a password opens, or nothing for a wrong password.
key_of() {
    local said
    if said=$(RESTIC_PASSWORD=$1 own key list --no-lock 2>&1); then
        sed -En 's/^ *\*([0-9a-f]+) .*/\1/p' <<<"$said"
    else
        [[ $said == *"wrong password"* ]] || fail "$(brief <<<"$said")"
    fi
}

add_key() { RESTIC_PASSWORD=$1 own key add <<<"$2"; }

# Called after a repository was created.
warn_of_loss() {
    local place=${!urls[*]}
    [[ -n $at_url && $(cat "$state/id-$place.url" 2>/dev/null || :) == "$(address_of "$place")" ]] || return 0
    echo "the repository on $place was gone, WITH ALL EARLIER BACKUPS; an empty one was created"
}

# Nobody has asked for this keeper, so the repository of the host's former cluster must not stop the update.
set_aside() {
    local former
    former=$state/repository.$(date +%Y%m%dT%H%M%SZ)
    mv -T "$state/repository" "$former"
    echo "its backup repository belonged to another cluster or seed. It is kept in $former, until you delete it"
}

# Standard input: the user's own password or an empty line, then the passwords of earlier seeds.
do_open() {
    local limit=90 passwords password key said
    mapfile -t passwords
    cd /
    if [ -n "$listen" ]; then
        id "$name" &>/dev/null || useradd --system --user-group --home-dir "$state" --shell /usr/sbin/nologin "$name"
        install -d -m 755 "$state"
        install -d -m 700 "$state/repository"
        chown -hR "$name:$name" "$state/repository"
    fi
    if said=$(own init 2>&1); then
        warn_of_loss
    else
        [[ $said == *already* ]] || fail "$(brief <<<"$said")"
    fi
    key=$(key_of "$RESTIC_PASSWORD")
    for password in "${passwords[@]}"; do
        [ -z "$key" ] && [ -n "$password" ] || continue
        key=$(key_of "$password")
        [ -z "$key" ] || patiently add_key "$password" "$RESTIC_PASSWORD"
    done
    key=$(key_of "$RESTIC_PASSWORD")
    if [[ -z $key && -n $chosen ]]; then
        set_aside
        printf '%s\n' "${passwords[@]}" | chosen='' do_open
        return
    fi
    [ -n "$key" ] || fail "the repository has another password"
    for password in "${passwords[@]:1}"; do
        key=$(key_of "$password")
        [ -z "$key" ] || retire_key "$key"
    done
    [ -n "$listen" ] || do_probe "${!urls[@]}"
}

# On a disk that is nearly full, the server cannot write any file. Restores take no lock, so they still work.
do_serve() {
    cd "$RUNTIME_DIRECTORY"
    # A power cut may have left the lock of the daily check.
    [ -z "$(ls -A "$state/repository/locks" 2>/dev/null)" ] || do_unlock || :
    install -m 400 -o "$name" "$here/keeper.pem" "$here/htpasswd" .
    env -i "PATH=$PATH" HOME="$state" "${as_keeper[@]}" rclone --config '' serve restic --append-only \
        --cache-objects=false --addr "$listen" --cert keeper.pem --key keeper.pem --htpasswd htpasswd "$state/repository" &
    local server=$! size was=unlimited locks flushed=
    while sleep 1 && kill -0 $server; do
        if is_full; then size=0; else size=unlimited; fi
        [ $size = $was ] || "${as_keeper[@]}" prlimit --pid $server --fsize=$size:
        was=$size
        # rclone flushes nothing, and an index that a power cut has emptied blocks all backups and restores. Each
        # backup ends with the removal of its lock.
        locks=$(stat -c %y "$state/repository/locks" 2>&1) || :
        [ "$locks" = "$flushed" ] || { sync -f "$state/repository" & }
        flushed=$locks
    done
    wait $server
}

is_full() { (($(free_bytes "$state/repository") < $(reserve_in "$state/repository" 2))); }

await_server() {
    local limit=60 said end=$((SECONDS + 60))
    until said=$(at "$self" cat config --no-lock 2>&1); do
        ((SECONDS < end)) || fail "$(brief <<<"$said"); $(journalctl -qu "$name-keeper" -n 4 -o cat | brief)"
        sleep 1
    done
}

# Removes only the locks of ended processes on this host, and those older than 30 minutes.
do_unlock() { limit=120 own unlock --quiet >/dev/null; }

# Removes the locks that this host had when it went down. Other hosts could only wait 30 minutes until they expire.
unlock_after_boot() {
    local place limit=20 booted=/run/$name.booted
    [ -e "$booted" ] || touch "$booted"
    (($(date +%s) - $(modified "$booted") < 1800)) || return 0
    for place in "${!urls[@]}"; do
        [[ $place != "$self" && ! -e $booted-$place ]] || continue
        ! at "$place" unlock --quiet &>/dev/null || touch "$booted-$place"
    done
}

do_maintain() {
    local day=$(($(date +%s) / 86400)) part said
    do_fill || : # `list` reports it
    (($(modified "$state/check.passed") / 86400 != day)) || return 0
    mkdir -p "$state"
    # A part that has failed is read again until it passes. Another part would pass, and hide the damage.
    part=$(grep -sx '[0-9]\+' "$state/check.part") || part=$((day % 30 + 1))
    if ! said=$(bash "$0" check "$part" 2>&1); then
        echo "$part" >"$state/check.part"
        [[ $said == *"locked"* || $said == *"lock was created"* ]] || brief <<<"failed: $said" >"$state/check.error"
        fail "$said"
    fi
    touch "$state/check.passed"
    rm -f "$state/check.error" "$state/check.part"
}

# Nothing is deleted from a damaged repository.
do_check() {
    do_unlock
    patiently own check --read-data-subset "$1/30"
    [ -z "$keep" ] || forget_expired
}

# list PLACE: prints the snapshots as one line of JSON, then a line for each fault of the repository.
do_list() {
    limit=45 opening "$1" at "$1" snapshots --no-lock --json
    [ -z "$listen" ] || ! is_full || echo "its disk has less free space than backup.volumes.reserve"
    [ -z "$listen" ] || grep -s . "$state/lacks/.error" || :
    if [ -z "$maintains" ]; then
        return
    elif [ -e "$state/check.error" ]; then
        echo "its daily check $(<"$state/check.error")"
    elif [ -z "$(find "$state/check.passed" "$here/settings" -mtime -3 2>/dev/null)" ]; then
        echo "it was not checked for 3 days"
    fi
}

# fetch VOLUME PLACE SNAPSHOT DIRECTORY: replaces a directory of the volume by the files of a snapshot.
do_fetch() {
    enter
    cd -P -- "$1"
    rm -rf --one-file-system -- "$4.marker" "$4" incoming-download
    trap 'rm -rf --one-file-system incoming-download' EXIT
    guarded 0 download "$@"
    # Any member can write a snapshot, and a link would give the service a directory of this host.
    local files=$PWD/incoming-download/$1/staging
    [ -d "$files" ] && [ "$(realpath "$files")" = "$files" ] || fail "the snapshot has no directory $1/staging"
    mv -T "$files" "$4"
    sync -f "$4"
}

do_download() {
    local sparse=
    [[ $(restic restore --help) != *--sparse* ]] || sparse=--sparse
    limit=60 opening "$2" at "$2" cat config --no-lock >/dev/null
    at "$2" restore $sparse --quiet --no-lock --verify --include "/$1/staging" --target incoming-download "$3"
}
