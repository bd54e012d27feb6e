# Trial of a network configuration: try SECONDS LINKS CARDS | keep | undo. Standard input of `try` is the new file.
# The trial is a file in /run, which hides the one in /etc. So a timer, or a reset of the host, brings back the old one.
# shellcheck shell=sh disable=SC2013 # lists of links
set -eu
name=50-cloud-init.yaml self=/run/metalswarm-network.sh state=/run/metalswarm-network unit=metalswarm-network-undo
trial=/run/netplan/$name
exec 9>"$state.lock"
flock 9

apply() { # networkd changes neither the id of a VLAN nor the mode of a bond, and keeps an MTU that no file names
    netplan generate
    for link in $(cat "$state.links"); do ip link delete "$link" 2>/dev/null || true; done
    # It also leaves the addresses on a card that no file names any more.
    for card in $(cat "$state.cards"); do ip address flush dev "$card" scope global || true; done
    [ "$1" = new ] || while read -r card mtu; do ip link set "$card" mtu "$mtu" || true; done <"$state.mtus"
    systemctl restart systemd-networkd.service
}

case $1 in
try)
    [ ! -e "$trial" ] || { echo "an earlier trial has not ended yet" >&2; exit 1; }
    echo "$3" >"$state.links"
    echo "$4" >"$state.cards"
    for card in /sys/class/net/*; do
        [ ! -e "$card/device" ] || echo "${card##*/} $(cat "$card/mtu")"
    done >"$state.mtus"
    systemctl stop "$unit.timer" 2>/dev/null || true
    systemd-run --quiet --collect --unit="$unit" --on-active="$2" --timer-property=AccuracySec=1 sh "$self" undo
    mkdir -p /run/netplan
    rm -f "$state.applied"
    (umask 077 && cat >"$trial")
    netplan generate || { rm "$trial"; netplan generate; exit 1; }
    # Not in this session, which ends with the old links.
    systemd-run --quiet --collect --on-active=1 --timer-property=AccuracySec=100ms sh "$self" apply
    ;;
apply)
    [ -e "$trial" ] || exit 0
    apply new
    touch "$state.applied"
    ;;
state)
    if [ ! -e "$trial" ]; then echo none; elif [ -e "$state.applied" ]; then echo applied; else echo begun; fi
    ;;
keep) # fails if the timer was first
    install -m 600 "$trial" "/etc/netplan/.$name"
    sync "/etc/netplan/.$name"
    mv "/etc/netplan/.$name" "/etc/netplan/$name"
    sync /etc/netplan
    rm "$trial"
    systemctl stop "$unit.timer"
    ;;
undo)
    [ -e "$trial" ] || exit 0
    rm "$trial"
    apply old
    ;;
esac
