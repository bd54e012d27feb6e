# Prints what a running system knows of its machine and its network, one `key=value` in each line.
# shellcheck shell=sh

find_login() { # sudo removes the variable, so it is read from a parent process
    pid=$$
    until tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=//p' | grep .; do
        pid=$(sed -n 's/^PPid:[^0-9]*//p' "/proc/$pid/status")
        [ "$pid" -gt 1 ] || { echo 'sshd has not set SSH_CONNECTION' >&2; return 1; }
    done
}

say() { # KEY COMMAND...
    key=$1
    shift
    value=$("$@")
    printf '%s=%s\n' "$key" "$value"
}

login=$(find_login)
# shellcheck disable=SC2086 # address and port of the client, then those of the server
set -- $login
say login echo "$login"
say cpu uname -m
awk '$2 == "/" { type = $3 } END { print "root_type=" type }' /proc/mounts
say memory sed -n 's/^MemTotal: *\([0-9]*\) kB$/\1/p' /proc/meminfo
say available sed -n 's/^MemAvailable: *\([0-9]*\) kB$/\1/p' /proc/meminfo
! systemd-detect-virt --quiet --container 2>/dev/null || echo container=yes
say links ip -json -details address
say routes ip -json -4 route
[ ! -e /proc/net/if_inet6 ] || say routes ip -json -6 route
say reply ip -json route get "$1" from "$3"
cat /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null | awk '$1 == "nameserver" { print "dns=" $2 }'
for path in /sys/class/net/*; do
    [ ! -e "$path/phy80211" ] || echo "wireless=${path##*/}"
    # drivers.sh leaves out drivers that are built into the kernel, as those of rescue systems often are.
    if driver=$(readlink "$path/device/driver") && [ -e "$path/device/modalias" ]; then
        echo "driver=${path##*/}|${driver##*/}|$(cat "$path/device/modalias")"
    fi
done
