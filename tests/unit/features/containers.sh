#!/bin/bash
# Stand-in for the docker command, with containers of the Docker stack `shop`.
#
# containers/SERVICE has a line for each writable mount: the volume's name or `-`, and its path on the host.
# A container's ID is the name of its service. `pauses` gets a line for each call of `docker pause`.
shopt -s nullglob
cd "${0%/*}/../containers" || exit
shift 2 # --host

state_of() { if [ -e "../paused-$1" ]; then echo paused; else echo running; fi; }

# matches ID ARGUMENT...
matches() {
    local argument status=0
    for argument in "${@:2}"; do
        case ${argument#--filter=} in
        volume=*) grep -q "^${argument##*=} " "$1" && return ;;
        label=*) [ "${argument##*=}" = "$1" ] && return ;;
        status=*) [ "${argument##*=}" = "$(state_of "$1")" ] && return ;;
        *) continue ;;
        esac
        status=1
    done
    return $status
}

case $1 in
info) dirname "$PWD" ;;
pause)
    echo "${*:2}" >>../pauses
    for id in "${@:2}"; do touch "../paused-$id"; done
    ;;
unpause) rm "../paused-$2" ;;
ps)
    for id in *; do
        matches "$id" "$@" || continue
        if [[ $* == *namespace* ]]; then echo shop; else echo "$id"; fi
    done
    ;;
inspect)
    for id in "${@:4}"; do
        if [[ $3 == *Source* ]]; then
            sed "s/^/$id $(state_of "$id") /" "$id"
        else
            echo "$id $(state_of "$id") $(sed '/^-/d; s/ .*//' "$id" | tr '\n' ' ')"
        fi
    done
    ;;
esac
