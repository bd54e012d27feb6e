#!/bin/sh
# Metalswarm's floating address. The file `settings` has address, ports, api and peers.
set -eu
home=/etc/metalswarm-floating run=/run/metalswarm-floating unit=metalswarm-floating.service
drop_in=/etc/systemd/system/docker.socket.d/metalswarm-floating.conf
# Under SELinux, only a check in this directory may ask systemd and Docker.
check=/usr/libexec/keepalived/metalswarm-floating

# Sets network, link and own: the host's network with the address, its interface, and its own address there.
locate() {
    set -- $(ip -o -4 address show up primary | awk -v address="$address" '
        function prefix(text, bits,    byte) {
            split(text, byte, ".")
            return int((((byte[1] * 256 + byte[2]) * 256 + byte[3]) * 256 + byte[4]) / 2 ^ (32 - bits))
        }
        $2 ~ /^(lo|docker0|docker_gwbridge)$/ || split($4, own, "/") < 2 || own[2] == 32 { next }
        own[2] > longest + 0 && prefix(own[1], own[2]) == prefix(address, own[2]) {
            longest = own[2]
            best = $4 " " $2 " " own[1]
        }
        END { print best }')
    network=${1-} link=${2-} own=${3-}
}
holds() { [ -n "$(ip -o -4 address show to "$address/32")" ]; }
# Prints the MAC of another machine with the address.
other() {
    said=$(arping -D -c "$1" -I "$link" "$address") || echo "$said" | grep -q '^Received'
    echo "$said" | sed -n 's/.*reply from .*\[\(.*\)\].*/other \1/p'
}
# Prints the multicast group of the advertisements.
group() { third=${address%.*}; echo "224.0.0.$((160 + ${third##*.} % 90))"; }
drop_table() { nft "add table ip $1; delete table ip $1"; }
# Prints the number of open ports. Arguments: an address, and a word for each attempt.
served() {
    at=$1
    shift
    for port in $ports; do
        for _; do
            if timeout 1 bash -c ': <>"/dev/tcp/$0/$1"' "$at" "$port" 2>/dev/null; then echo; break; fi
        done &
    done | wc -l
}
# Prints the highest number of open ports among the other hosts.
best_peer() { { echo 0; for peer in $peers; do served "$peer" 1 & done; } | sort -n | tail -n 1; }
# Prints why the host must not hold the address.
objection() {
    # A request to the socket would start a stopped engine, and systemd keeps the API's port open without one.
    systemctl -q is-active docker.service || { echo 'Docker Engine is stopped'; return; }
    read -r link own <"$run/link"
    if ! said=$(curl -fsI -m 4 --noproxy '*' --unix-socket /run/docker.sock http://localhost/_ping); then
        # Its containers keep running. If they serve the most ports, the other hosts leave the address to this one.
        [ "$(served "$own" 1 2)" -gt "$(best_peer)" ] || echo 'Docker Engine does not answer'
        return
    fi
    # A node that its swarm has removed stays active until the watchdog makes it leave.
    case $said in
    *'Swarm: active'*) ;;
    *Swarm:*) echo 'it is not in the swarm'; return ;;
    *) # Docker before 23 lacks that header, but only a member has the gossip port open
        [ -n "$(ss -Hltn 'sport = :7946')" ] || { echo 'it is not in the swarm'; return; } ;;
    esac
    [ "$api" = 0 ] || [ -n "$(ss -Hltn "sport = :$api")" ] || { echo 'it does not serve the API'; return; }
    set -- $ports
    # Not 127.0.0.1, where docker-proxy accepts every connection. In ingress mode, an attempt may reach a dead task.
    count=$(served "$own" 1 2 3)
    [ "$count" -lt $# ] || return 0
    # A port that is closed on all hosts must not take the address away from the other ports and the API.
    [ "$(best_peer)" -le "$count" ] || echo 'another host serves more of its ports'
}

if [ "$1" = survey ]; then # argument: an address that the host does not manage yet
    address=$2
    locate
    ip -o -4 address show scope global | awk '{print "has", $4}'
    if holds; then echo 'holds yes'; fi
    [ -z "$link" ] || { echo "network $network"; other 2; }
    exit
fi

[ -d "$home" ] || exit 0
address=
[ ! -e "$home/settings" ] || . "$home/settings"

case $1 in
observe) # with the argument `network`, it also looks for other holders; with `rival`, only if it is one itself
    echo 'installed yes'
    [ -n "$address" ] || exit 0
    locate
    echo "address $address"
    echo "own $own"
    echo "files $(cat $home/settings $home/floating.sh /etc/systemd/system/$unit $drop_in | sha256sum | cut -d ' ' -f 1)"
    if holds; then echo 'holds yes'; fi
    systemctl -q is-enabled $unit || echo 'fault it does not start at boot'
    if [ -e "$home/away" ]; then
        echo 'fault an unfinished update has suspended it'
    elif ! systemctl -q is-active $unit; then
        echo 'fault keepalived is stopped'
    elif [ "$(cat "$run/link")" != "$link $own" ]; then
        echo 'fault its interface has changed'
    else
        echo 'running yes'
        cat "$run/verdict" 2>/dev/null || true
    fi
    [ -n "$link" ] || exit 0
    case ${2-} in
    rival) if holds; then other 1; fi ;;
    network)
        other 1
        if nft list chain ip metalswarm_floating heard 2>/dev/null | grep -q 'packets [1-9]'; then echo 'hears yes'; fi
        ;;
    esac
    ;;
configure) # before each start, because the interface may have become a bond
    locate
    [ -n "$link" ] || { echo "no interface is in the network of $address" >&2; exit 1; }
    echo "$link $own" >"$run/link"
    if [ ! -x $check ]; then
        mkdir -p "${check%/*}"
        printf '#!/bin/sh\nset -- check\n. %s\n' $home/floating.sh >$check
        chmod 700 $check
    fi
    [ ! -e /sys/fs/selinux/enforce ] || restorecon "${check%/*}" $check
    # Switches flood 224.0.0.0/24, so no host needs a list of the others. Routers use 224.0.0.18, so their ids do not
    # conflict. Scope and label keep the address out of the lists of the host's own addresses.
    cat >/run/keepalived-metalswarm/keepalived.conf <<END
global_defs {
    vrrp_version 3
    vrrp_mcast_group4 $(group)
    script_user root
    enable_script_security
    max_auto_priority -1
    vrrp_garp_master_refresh 10
    vrrp_higher_prio_send_advert true
}
vrrp_script serves {
    script "$check"
    interval 1
    timeout 10
    fall 2
    rise 1
    init_fail
}
vrrp_instance floating {
    state BACKUP
    nopreempt
    interface $link
    mcast_src_ip $own
    virtual_router_id $((${address##*.} % 255 + 1))
    priority $((254 - ${own##*.} * 5 % 32))
    advert_int 0.5
    virtual_ipaddress {
        $address/32 scope link label floating
    }
    track_script {
        serves
    }
}
END
    ;;
translate) # API connections then outlast a handover, like those to published ports
    locate
    nft -f - <<END
table ip metalswarm_floating
delete table ip metalswarm_floating
table ip metalswarm_floating {
    chain api {
        type nat hook prerouting priority -101
        $([ "$api" = 0 ] || echo "ip daddr $address tcp dport $api dnat to $own")
    }
    # It comes after the host's firewall, so it counts only the advertisements that keepalived gets.
    chain heard {
        type filter hook input priority 1000
        ip daddr $(group) ip protocol 112 counter
    }
}
END
    ;;
check)
    # It has keepalived's priority, so a slow CPU must spend at most a tenth of its time on it.
    read -r now _ </proc/uptime
    until=0 was=
    [ ! -s "$run/rest" ] || read -r until was <"$run/rest"
    if [ "${now%.*}" -lt "$until" ]; then
        [ -z "$was" ]
        exit
    fi
    why=$(objection)
    read -r stat </proc/$$/stat
    set -- ${stat##*) } # 14 and 15: CPU time of its children, in hundredths of a second
    until=$((${now%.*} + (${14} + ${15}) / 10))
    [ -z "$why" ] || [ -n "$was" ] || until=0 # a first failure must not count twice
    echo "$until $why" >"$run/rest"
    if [ -z "$why" ]; then echo 'ready yes'; else echo "unfit $why"; fi >"$run/verdict.$$"
    mv "$run/verdict.$$" "$run/verdict"
    [ -z "$why" ]
    ;;
recheck)
    echo "unfit $(objection)"
    ;;
expect) # argument: the holder's own address
    # Packets of unknown connections go to the old holder. The rule expires by itself, also after a killed update.
    nft -f - <<END
table ip metalswarm_handover
delete table ip metalswarm_handover
table ip metalswarm_handover {
    set moving { type ipv4_addr; timeout 1m; elements = { $address }; }
    chain before_firewall {
        type filter hook prerouting priority -160
        ip daddr @moving tcp flags & syn == 0 ct state new,invalid dup to $2 drop
    }
}
END
    ;;
suspend) # optional argument: the own address of the next holder
    drop_table metalswarm_handover
    # Only that host gets the last advertisement (priority 0), so no other takes over, not even one on hold or one that
    # is about to leave. The copy passes this chain too, as an untracked packet.
    [ -z "${2-}" ] || nft -f - <<END
table ip metalswarm_handover {
    set group { type ipv4_addr; timeout 1m; elements = { $(group) }; }
    chain last_advertisement {
        type filter hook output priority 0
        ip daddr @group ip protocol 112 @nh,176,8 0 ct state != untracked dup to $2 drop
    }
}
END
    touch "$home/away"
    systemctl stop $unit
    drop_table metalswarm_handover
    ;;
connections)
    said=$(conntrack -L -p tcp --orig-dst "$address")
    echo "open $(echo "$said" | grep -cE 'SYN_RECV|ESTABLISHED' || true)"
    ;;
release) # a killed keepalived leaves the address behind
    [ -z "$address" ] || ip -4 address flush to "$address/32" scope link
    ;;
remove)
    drop_table metalswarm_handover
    drop_table metalswarm_floating
    rm -f $drop_in $check
    systemctl daemon-reload
    rm -rf "$home"
    ;;
esac
