# connect to published ports at an address of this host
# shellcheck shell=sh disable=SC2016
# Arguments: ports, such as `80/tcp`.
# Not 127.0.0.1, where docker-proxy accepts every connection.
address=$(ip -oneline -4 address show scope global | awk '{sub("/.*", "", $4); print $4; exit}')
[ -n "$address" ] || { echo 'the host has no IPv4 address' >&2; exit 1; }
attempt='
    exec 3<>"/dev/$2/$0/$1" || exit
    if [ "$2" = udp ]; then
        echo >&3
        read -r -n 1 -t 2 <&3
    else
        # If the other end is a socket of the host, nothing has forwarded the connection.
        ss --no-header --numeric --tcp state established state syn-recv src "$0:$1" dst "$0" | grep -q . && echo own
        echo accepted
    fi'
printf '%s\n' "$@" | LC_ALL=C xargs -r -n 1 -P 64 sh -c '
    case $(timeout 5 bash -c "$1" "$0" "${2%/*}" "${2#*/}" 2>&1) in
    own*) echo "$2 taken" ;;
    accepted) echo "$2 accepted" ;;
    *"Connection refused"*) echo "$2 refused" ;;
    *) echo "$2 silent" ;;
    esac' "$address" "$attempt"
