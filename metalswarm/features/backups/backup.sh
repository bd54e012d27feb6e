#!/bin/bash
# Volume backups of Metalswarm: backup.sh COMMAND [ARGUMENT...] runs the function do_COMMAND.
# shellcheck disable=SC2154,SC1090,SC2034 # the settings and the other parts are read in the last lines
set -euo pipefail
shopt -s nullglob inherit_errexit
export TZ=UTC LC_ALL=C RESTIC_CACHE_DIR=/var/cache/metalswarm-backup
# A login must not reach more or less than the timer. The settings of a URL bring the proxy of the host.
unset {http,https,all,no}_proxy {HTTP,HTTPS,ALL,NO}_PROXY
here=${0%/*} name=metalswarm-backup
state=/var/lib/$name waiting=/run/$name.waiting

fail() { echo "$*" >&2; exit 1; }
docker() { timeout 60 docker --host unix:///var/run/docker.sock "$@"; }
# Asking a stopped engine would start it, through its socket.
has_engine() { systemctl -q is-active docker.service; }
enter() { root=$(docker info --format '{{.DockerRootDir}}'); cd -- "${root:?}/volumes"; }
free_bytes() { echo $(($(stat -f -c '%a*%S' -- "$1"))); }

# reserve_in DIRECTORY TENTHS: prints the bytes that stay free there. By default, that is a number of tenths of the disk,
# of at most 20 GiB each. A repository leaves two, so that it cannot take the room for the copies of the volumes.
reserve_in() {
    local tenth=0 largest=$((20 << 30))
    [ -z "$scales_reserve" ] || tenth=$(($(stat -f -c '%b*%S' -- "$1") / 10))
    local share=$(($2 * (tenth < largest ? tenth : largest)))
    echo $((share > reserve ? share : reserve))
}

modified() { stat -c %Y -- "$1" 2>/dev/null || echo 0; }

# Prints the end of an output as one line. When restic is stopped during its retries, only the retries tell the reason.
brief() {
    sed -E 's/\x1b\[[0-9;?]*[A-Za-z]//g; s|//[^/@ ]*:[^/@ ]*@|//|g; s/returned error, retrying after [^ ]+:/failed:/
        s/^timeout: sending signal INT .*/restic was stopped after its time limit./
        /^Is there a repository at/,+1d; /signal interrupt received|: context canceled$|^\s*$/d' |
        uniq | tail -n 4 | cut -c -300 | paste -sd ' '
}

# guarded SECONDS COMMAND...: runs a command of this script. It is killed after that time, or before it fills the disk.
guarded() {
    timeout -s KILL "$1" bash "$0" "${@:2}" &
    local job=$! status=0
    while kill -0 $job 2>/dev/null; do
        if (($(free_bytes .) < reserve)); then
            kill -KILL -- -$job $job 2>/dev/null || :
            echo "less than $(numfmt --to=iec-i "$reserve")B are free in $PWD (backup.volumes.reserve)" >&2
            return 1
        fi
        sleep 0.1
    done
    wait $job 2>/dev/null || status=$?
    # The timeout of uutils kills only its own child.
    ((status == 0)) || kill -KILL -- -$job 2>/dev/null || :
    return $status
}

units() { echo ${member:+$name.timer} ${maintains:+$name-check.timer} ${listen:+$name-keeper.service}; }

do_observe() {
    [[ -e $here/applied && $(<"$here/applied") == "$(<"$here/settings")" ]] || echo "their setup has not finished"
    for program in restic rsync ${listen:+rclone}; do command -v "$program" >/dev/null || echo "$program is missing"; done
    for unit in $(units); do
        systemctl -q is-enabled "$unit" && systemctl -q is-active "$unit" || echo "$unit is stopped or disabled"
    done
    [ -z "$listen" ] || [ -e $state/repository/config ] || echo "$state/repository is missing"
    for place in "${!urls[@]}"; do [ ! -e "$state/id-$place.gone" ] || echo "the repository on $place is gone"; done
}

do_start() {
    [ -e "$here/applied" ] || touch "$here/since"
    systemctl daemon-reload
    systemctl -q disable --now $name.timer $name-check.timer $name-keeper.service
    # shellcheck disable=SC2046 # one word for each unit
    systemctl -q enable --now $(units)
    [ -z "$listen" ] || await_server
    cp -p "$here/settings" "$here/applied"
    sync -- "$here/applied" "$here" /etc/systemd/system/*.wants
}

# discard ROOT: deletes the copies that are uploaded. ROOT is Docker's directory, in case the engine has stopped.
do_discard() {
    local root=$1
    systemctl stop "$name.*" "$name-job-now-*"
    ! has_engine || root=$(docker info --format '{{.DockerRootDir}}')
    rm -rf --one-file-system -- "${root:?}"/volumes/*/{staging,.backup}
}

# remove ROOT. The repository of a keeper stays, with its user.
do_remove() {
    systemctl stop "$name*"
    do_discard "$1"
    rm -f /etc/systemd/system/{,*.wants/}$name{,-check,-keeper}.{service,timer}
    systemctl daemon-reload
    systemctl reset-failed "$name*"
    rm -rf $RESTIC_CACHE_DIR $state/{check.*,id-*,replaced-*,lacks,cluster} "$here"
}

# job NAME SECONDS COMMAND...: runs a command of this script as a unit, which replaces that of an interrupted run.
do_job() {
    systemctl stop "$name-job-$1.service" 2>/dev/null || :
    systemd-run --quiet --wait --pipe --collect --unit="$name-job-$1" -p "RuntimeMaxSec=$2" \
        -p "ExecStopPost=/usr/bin/env bash $0 resume" /usr/bin/env bash "$0" "${@:3}" </dev/null 2>&1 | brief >&2
}

# A removal must also work after an installation that was interrupted.
[ "$1" = remove ] || for part in settings {repository,retention,history,save,pins,state}.sh; do . "$here/$part"; done
"do_$1" "${@:2}"
