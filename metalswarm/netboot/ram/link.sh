# Static network of a RAM system that no card has booted. Runs in init.sh after /task/settings; see task_archive.py.
# shellcheck shell=sh disable=SC2154 # the variables of the settings

start_link() { # gives the address to the card with the MAC $mac, or to its bond or VLAN
    link=$(find_card "$mac")
    [ "$link" ] || return 1
    [ ! "$lacp" ] || start_bond
    [ ! "$mtu" ] || ip link set "$link" mtu "$mtu"
    ip link set "$link" up
    if [ "$vlan" ]; then
        modprobe -q 8021q
        ip link add link "$link" name lan type vlan id "$vlan"
        link=lan
        ip link set lan up
    fi
    case $address in *:*) family=-6 ;; *) family=-4 ;; esac
    ip "$family" address add "$address" dev "$link" || return
    [ "$gateway" ] || return 0
    # The gateway may be outside the address's network.
    ip "$family" route add "$gateway" dev "$link"
    ip "$family" route add default via "$gateway" dev "$link"
}

start_bond() { # of $link and the cards of $members
    ports=$link
    for member in $members; do [ "$member" = "$mac" ] || ports="$ports $(find_card "$member")"; done
    modprobe -q bonding max_bonds=0
    echo +bond0 >/sys/class/net/bonding_masters
    echo 802.3ad >/sys/class/net/bond0/bonding/mode
    echo fast >/sys/class/net/bond0/bonding/lacp_rate
    echo 100 >/sys/class/net/bond0/bonding/miimon
    for port in $ports; do
        ip link set "$port" down
        echo "+$port" >/sys/class/net/bond0/bonding/slaves
    done
    link=bond0
}

stop_link() { # a single card stays on, so that a slow switch port forwards in the next round
    ip "$family" route flush dev "$link"
    ip "$family" address del "$address" dev "$link"
    [ ! "$vlan" ] || ip link delete lan
    [ ! "$lacp" ] || ip link delete bond0
}

seconds_up() { cut -d . -f 1 /proc/uptime; }

reaches_service() { # SECONDS
    until=$(($(seconds_up) + $1))
    until timeout 5 wget -q -O /dev/null "$url/ping" 2>/dev/null; do
        [ "$(seconds_up)" -lt "$until" ] || return 1
        sleep 1
    done
}

find_link() { # sets $mac to the one of $macs through which the boot service answers
    echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
    for seconds in 15 60 60 120; do
        for mac in $macs; do
            start_link || continue
            ! reaches_service "$seconds" || return 0
            echo "metalswarm: $url does not answer through the network card $mac"
            stop_link
        done
    done
    return 1
}
