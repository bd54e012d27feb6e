# The WireGuard tunnel of a host. The private key passes only through standard input, pipes and files for root.
# shellcheck shell=sh
set -eu
umask 077
link=metalswarm0 home=/etc/metalswarm-private-network table='inet metalswarm_private'
conf=/etc/wireguard/$link.conf next=/etc/wireguard/$link.next
tunnel=wg-quick@$link.service rules=metalswarm-private-network.service units=/etc/systemd/system

value() { sed -n "s/^$1 = //p" "$conf"; }
own_section() { sed '/^\[Peer\]/,$d' "$conf"; }
peers() { awk '/^\[Peer\]/ {if (n++) print ""; printf "%s", $3} /^(PublicKey|AllowedIPs|Endpoint) / {printf " %s", $3}
    END {if (n) print ""}' "$conf"; }
addresses() { ip -o -4 address show dev $link | awk '{print $4}'; }
is_up() { wg show $link listen-port >/dev/null 2>&1; }
save() { cat >"$1.new"; sync "$1.new"; mv "$1.new" "$1"; sync "${1%/*}"; }
# Changes the running tunnel without a restart. A connected peer keeps the endpoint from which it sends, because NAT may
# have given it another port than the configured one.
load() {
    is_up || return 0
    { wg show $link dump | awk -v since=$(($(date +%s) - 180)) 'NR > 1 && $5 > since {print "seen", $4, $3}'
      wg-quick strip $link; } |
        awk '$1 == "seen" {seen[$2] = $3; next} $1 == "AllowedIPs" {peer = $3}
            $1 == "Endpoint" && peer in seen {$3 = seen[peer]} 1' | wg syncconf $link /dev/stdin
}

case $1 in
survey) # arguments: the port, Consul's configuration; standard input: the outer address of each peer
    command -v wg-quick >/dev/null || echo 'missing wireguard-tools'
    command -v nft >/dev/null || echo 'missing nftables'
    if unshare -n ip link add $link type wireguard 2>/dev/null; then
        echo 'in_kernel yes'
    elif ! command -v wireguard-go >/dev/null; then
        echo 'missing wireguard-go'
    fi
    ip -o -4 route show table all type unicast |
        awk '$1 != "default" {for (at = 2; at < NF; at++) if ($at == "dev") {print "route", $1, $(at + 1); break}}'
    sed 's/^/route get /' | ip -o -force -batch - 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/\1/p' | sort -u |
        while read -r name; do echo "link $name $(cat "/sys/class/net/$name/mtu")"; done
    if systemctl -q is-active docker; then echo "member $(timeout 20 docker info -f '{{.Swarm.NodeAddr}}')"; fi
    # A stopped or locked engine tells no address, and Consul's agent has the same one.
    [ ! -e "$3" ] || sed -n 's/.*"bind_addr": *"\([^"]*\)".*/member \1/p' "$3"
    is_up || [ -z "$(ss -Hlun "sport = :$2")" ] || echo 'port_taken yes'
    is_up && exit # from now on, an address in the range may be that of a peer
    cat /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null | awk '$1 == "nameserver" {print $1, $2}'
    pid=$$ # sudo removes the variable, so look at the parents too
    while [ "$pid" -gt 1 ]; do
        tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=\([^ ]*\).*/client \1/p' | grep . && break
        pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
    done
    exit 0
    ;;
unreached) # standard input: tunnel addresses. A refusal is an answer too. A handshake is repeated after 5 s.
    [ -e "$conf" ] || exit 0
    echo 'installed yes'
    # shellcheck disable=SC2016
    LC_ALL=C xargs -r -n 1 -P 100 sh -c 'said=$(timeout 6 bash -c "exec 3<>/dev/tcp/$0/7946" 2>&1) ||
        case $said in *refused*) ;; *) echo "silent $0" ;; esac'
    wg show $link dump 2>/dev/null |
        awk -v since=$(($(date +%s) - 180)) 'NR > 1 && $5 > since {sub("/.*", "", $4); print "connected", $4}'
    exit
    ;;
esac

[ -d $home ] || exit 0
exec 9>/run/metalswarm-private-network.lock
flock 9

case $1 in
observe)
    echo 'installed yes'
    files=$(cat $home/rules.nft $units/$rules $units/$tunnel.d/10-metalswarm.conf 2>/dev/null | sha256sum)
    echo "files ${files%% *}"
    [ ! -e $home/confirmed ] || echo 'confirmed yes'
    # nft prints rules in its own notation, so compare with the file loaded into an empty network namespace.
    if ! live=$(nft list table "$table" 2>/dev/null) ||
        [ "$live" != "$(unshare -n sh -c "nft -f $home/rules.nft && nft list table $table")" ]; then
        echo "fault the rules that close the cluster's ports are missing or changed"
    fi
    systemctl -q is-enabled $rules && systemctl -q is-enabled $tunnel || echo 'fault it does not start at boot'
    [ -e "$conf" ] || exit 0
    echo "interface $(own_section | sha256sum | cut -d ' ' -f 1)"
    peers | sed 's/^/peer /'
    if ! is_up || [ -z "$(ip link show up dev $link)" ]; then
        echo "fault $link is down"
    elif [ "$(wg show $link public-key) $(wg show $link listen-port) $(addresses) $(cat /sys/class/net/$link/mtu)" != \
        "$(value PrivateKey | wg pubkey) $(value ListenPort) $(value Address) $(value MTU)" ] ||
        [ "$(wg show $link allowed-ips | tr '\t' ' ' | sort)" != "$(peers | cut -d ' ' -f 2,3 | sort)" ]; then
        echo "fault $link differs from its configuration file"
    fi
    ;;
install) # standard input: the whole configuration
    mkdir -p /etc/wireguard
    save "$conf"
    nft -f $home/rules.nft
    if is_up && systemctl -q is-active $tunnel; then
        load
        if [ "$(addresses)" != "$(value Address)" ]; then
            ip -4 address flush dev $link
            ip address add "$(value Address)" dev $link
        fi
        ip link set $link mtu "$(value MTU)" up
    else
        systemctl stop $tunnel
        ip link delete $link 2>/dev/null || true
    fi
    ;;
peers) # argument: the cluster; standard input: the sections of the peers. The host may be in another cluster by now.
    grep -qsx "# .* the cluster $2" "$conf" || exit 0
    own=$(own_section)
    { echo "$own"; cat; } | save "$conf"
    load
    ;;
stage) # standard input: the whole configuration
    [ ! -e "$conf" ] || save "$next"
    ;;
switch)
    [ -e "$next" ] || exit 0
    mv "$next" "$conf"
    load
    sync /etc/wireguard
    ;;
confirm)
    save $home/confirmed </dev/null
    ;;
remove)
    systemctl -q disable --now $tunnel || ! is_up
    if command -v nft >/dev/null; then nft "add table $table; delete table $table"; fi
    rm -rf "$conf" "$next" "${units:?}/$tunnel.d"
    rm -rf $home
    systemctl daemon-reload
    ;;
esac
