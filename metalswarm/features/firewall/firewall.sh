# Metalswarm's firewall. Only `keep` writes rules to /etc, so the timer or a reset ends a trial with the old ones.
# shellcheck shell=sh
set -eu
home=/etc/metalswarm-firewall trial=/run/metalswarm-firewall.nft
undo=metalswarm-firewall-undo unit=metalswarm-firewall.service table='inet metalswarm'
follower=metalswarm-firewall-ports.service published=/run/metalswarm-firewall.ports

fill() {
    for version in 4 6; do echo "flush set $table members$version"; done
    while read -r address; do
        case $address in *:*) version=6 ;; *) version=4 ;; esac
        echo "add element $table members$version { $address }"
    done <"$home/members"
}
fill_published() {
    echo "add set $table published { type inet_proto . inet_service; }" # a rollback may load rules without it
    echo "flush set $table published"
    [ ! -e "$published" ] || sed "s/.*/add element $table published { & }/" "$published"
}
# Turns Docker's "[::]:80-81->80-81/tcp", or ":::80->80/tcp", into elements like "6 . 80".
ipv6_ports() {
    tr ', ' '\n' | sed -nE 's,^\[?::\]?:([0-9-]+)->.*/(tcp|udp)$,\2-\1,p' |
        awk -F - '{for (port = $2 + 0; port <= $NF + 0; port++) print ($1 == "tcp" ? 6 : 17), ".", port}' | sort -u
}
whole() { cat "$1"; fill; fill_published; }
load() { text=$(whole "$1"); echo "$text" | nft -f -; } # in one transaction
unload() { nft "add table $table; delete table $table"; }
save() { cat >"$1.new"; sync "$1.new"; mv "$1.new" "$1"; sync "$home"; }
stop_timer() { systemctl stop "$undo.timer" 2>/dev/null || true; }

if [ "$1" = survey ]; then
    for name in firewalld nftables; do
        if systemctl -q is-active $name || systemctl -q is-enabled $name; then echo "rival $name"; fi 2>/dev/null
    done
    if ufw status 2>/dev/null | grep -q '^Status: active'; then echo 'rival ufw'; fi
    if command -v nft >/dev/null; then echo 'has_nft yes'; fi
    for link in /sys/class/net/*; do echo "link ${link##*/}"; done
    if systemctl -q is-active docker; then
        docker network ls -q -f driver=bridge |
            xargs -r docker network inspect -f 'bridge {{index .Options "com.docker.network.bridge.name"}}'
    fi
    ss -Hlntup | awk '!/"docker(d|-proxy)"/ && $5 !~ /^(127\.|\[::1\])/ {sub(".*:", "", $5); print "listens", $5 "/" $1}'
    pid=$$ # sudo removes the variable, so look at the parents too
    while [ "$pid" -gt 1 ]; do
        if tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=/ssh /p' | grep .; then break; fi
        pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
    done
    exit
fi

[ -d "$home" ] || exit 0

if [ "$1" = follow ]; then # until Docker stops
    began=$(date +%s)
    { echo; docker events --since "$began" -f type=container -f event=start -f event=die --format .; } |
        while read -r _; do
            systemctl -q is-active docker || exit 0
            # A failure ends nothing, because `docker events` would keep the unit from restarting.
            ports=$(docker ps --format '{{.Ports}}') || continue
            echo "$ports" | sh "$home/firewall.sh" publish || continue
        done
    exit
fi

exec 9>/run/metalswarm-firewall.lock
flock 9

case $1 in
observe)
    echo 'installed yes'
    [ -e "$home/rules.nft" ] && [ -e "$home/members" ] || exit 0
    echo "rules $(sha256sum <"$home/rules.nft" | cut -d ' ' -f 1)"
    files=$(cd /etc/systemd/system && cat "$home/firewall.sh" $unit $follower 2>/dev/null | sha256sum)
    echo "files ${files%% *}"
    sed 's/^/member /' "$home/members"
    # nft prints rules in its own notation, so compare with the files loaded into an empty network namespace.
    if ! live=$(nft list table "$table" 2>/dev/null); then
        echo 'fault its table is missing'
    elif [ "$live" != "$(whole "$home/rules.nft" | unshare -n sh -c "nft -f - && nft list table $table")" ]; then
        echo 'fault its table was changed'
    fi
    systemctl -q is-enabled $unit && [ -e "$home/firewall.sh" ] || echo 'fault it does not start at boot'
    [ "$(systemctl is-enabled nftables)" = masked ] || echo 'fault nftables.service is not masked'
    if systemctl -q is-active docker && systemctl is-active $follower | grep -qxE 'inactive|failed'; then
        echo "fault $follower is stopped"
    fi
    ;;
publish) # standard input: the ports in `docker ps`
    ipv6_ports >"$published"
    if nft list set "$table" published >/dev/null 2>&1; then fill_published | nft -f -; fi
    ;;
members) # standard input: an address on each line
    save "$home/members"
    if { nft list set "$table" members4 && nft list set "$table" members6; } >/dev/null 2>&1; then
        text=$(fill)
        echo "$text" | nft -f -
    fi
    ;;
try) # argument: seconds; standard input: the rules
    rm -f "$trial.loaded"
    cat >"$trial.new"
    whole "$trial.new" | nft --check -f -
    systemctl -q enable $unit $follower
    if systemctl -q is-active docker; then systemctl restart $follower; fi
    # It deletes all tables, Docker's too, when it starts, reloads or stops.
    [ "$(systemctl is-enabled nftables)" = masked ] || { touch "$home/masked"; systemctl -q mask nftables; }
    stop_timer
    systemd-run --quiet --collect --unit=$undo --on-active="$2" --timer-property=AccuracySec=1 env sh "$home/firewall.sh" undo
    mv "$trial.new" "$trial"
    load "$trial"
    touch "$trial.loaded"
    ;;
keep) # prints nothing if the timer was first
    [ -e "$trial.loaded" ] || exit 0
    save "$home/rules.nft" <"$trial"
    rm "$trial.loaded" "$trial"
    stop_timer
    echo 'kept yes'
    ;;
undo)
    [ -e "$trial" ] || exit 0
    rm -f "$trial.loaded"
    if [ -e "$home/rules.nft" ]; then load "$home/rules.nft"; else unload; fi
    rm "$trial"
    ;;
boot)
    [ ! -e "$home/rules.nft" ] || load "$home/rules.nft"
    ;;
remove)
    stop_timer
    unload
    [ ! -e "$home/masked" ] || systemctl -q unmask nftables
    rm -rf "$trial"* "$published" "$home"
    ;;
esac
