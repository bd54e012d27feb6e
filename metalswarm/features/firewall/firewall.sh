# Metalswarm's firewall. Only `keep` writes rules to /etc, so the timer or a reset ends a trial with the old ones.
set -eu
home=/etc/metalswarm-firewall trial=/run/metalswarm-firewall.nft
undo=metalswarm-firewall-undo unit=metalswarm-firewall.service table='inet metalswarm'

fill() {
    for version in 4 6; do echo "flush set $table members$version"; done
    while read -r address; do
        case $address in *:*) version=6 ;; *) version=4 ;; esac
        echo "add element $table members$version { $address }"
    done <"$home/members"
}
whole() { cat "$1"; fill; }
load() { text=$(whole "$1"); echo "$text" | nft -f -; } # in one transaction
unload() { nft "add table $table; delete table $table"; }
save() { cat >"$1.new"; sync "$1.new"; mv "$1.new" "$1"; sync "$home"; }
stop_timer() { systemctl stop "$undo.timer" 2>/dev/null || true; }

if [ "$1" = survey ]; then
    for name in firewalld nftables; do
        if systemctl -q is-active $name || systemctl -q is-enabled $name; then echo "rival $name"; fi 2>/dev/null
    done
    if ufw status 2>/dev/null | grep -q '^Status: active'; then echo 'rival ufw'; fi
    if command -v nft >/dev/null; then echo 'program nft'; fi
    ls /sys/class/net | sed 's/^/link /'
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
exec 9>/run/metalswarm-firewall.lock
flock 9

case $1 in
observe)
    echo 'installed yes'
    [ -e "$home/rules.nft" ] && [ -e "$home/members" ] || exit 0
    echo "rules $(sha256sum <"$home/rules.nft" | cut -d ' ' -f 1)"
    sed 's/^/member /' "$home/members"
    # nft prints rules in its own notation, so compare with the files loaded into an empty network namespace.
    if ! live=$(nft list table $table 2>/dev/null); then
        echo 'fault its table is missing'
    elif [ "$live" != "$(whole "$home/rules.nft" | unshare -n sh -c "nft -f - && nft list table $table")" ]; then
        echo 'fault its table was changed'
    fi
    systemctl -q is-enabled $unit && [ -e "$home/firewall.sh" ] || echo 'fault it does not start at boot'
    [ "$(systemctl is-enabled nftables)" = masked ] || echo 'fault nftables.service is not masked'
    ;;
members) # standard input: an address on each line
    save "$home/members"
    if { nft list set $table members4 && nft list set $table members6; } >/dev/null 2>&1; then
        text=$(fill)
        echo "$text" | nft -f -
    fi
    ;;
try) # argument: seconds; standard input: the rules
    rm -f "$trial.loaded"
    cat >"$trial.new"
    whole "$trial.new" | nft --check -f -
    systemctl -q enable --no-reload $unit
    # It deletes all tables, Docker's too, when it starts, reloads or stops.
    [ "$(systemctl is-enabled nftables)" = masked ] || { touch "$home/masked"; systemctl -q mask nftables; }
    stop_timer
    systemd-run --quiet --collect --unit=$undo --on-active="$2" --timer-property=AccuracySec=1 sh "$home/firewall.sh" undo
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
    rm -rf "$trial"* "$home"
    ;;
esac
