# Closes a cluster's ports with iptables, which Docker needs too. Its files have lines like `member ADDRESS`.
# shellcheck shell=sh
set -eu
home=/etc/metalswarm-ports run=/run/metalswarm-ports units=/etc/systemd/system
at_boot=metalswarm-ports.service follower=metalswarm-ports-follow.service
script=$home/closed_ports.sh

programs() { echo iptables; [ ! -e /proc/net/if_inet6 ] || echo ip6tables; }
show() { cat "$@" 2>/dev/null || true; }
save() { cat >"$1.new"; sync "$1.new"; mv "$1.new" "$1"; }
members() { show $home/list | sed -n 's/^member //p'; }
# A request to the socket would start a stopped engine.
engine() { systemctl -q is-active docker.service && timeout 25 docker -H unix:///var/run/docker.sock "$@" </dev/null; }
live() { for program in $(programs); do "$program-save" "$@" -t mangle 2>/dev/null | grep -e '-A .*METALSWARM-' || true; done; }
is_loaded() { [ -e $run/loaded ] && [ "$(live)" = "$(cat $run/loaded)" ]; }
# The rules are as loaded, and have dropped nothing that `tick` looks at. It runs often, so it starts few programs.
is_calm() {
    { iptables-save -c -t mangle; [ ! -e /proc/net/if_inet6 ] || ip6tables-save -c -t mangle; } 2>/dev/null | awk '
        NR == FNR {loaded[++lines] = $0; next}
        /^.[1-9].* -A METALSWARM-(MEMBERS|CONTAINERS .* 8501) -j DROP/ {differs = 1}
        /-A .*METALSWARM-/ {sub("^[^ ]* ", ""); if ($0 != loaded[++at]) differs = 1}
        END {exit differs || at != lines}' $run/loaded - 2>/dev/null
}
is_enabled() { [ -e $units/multi-user.target.wants/$at_boot ] && [ -e $units/docker.service.wants/$follower ]; }
take_lock() { mkdir -p $run; exec 9>$run/lock; flock 9; }
# The owner is written last. Before that, the rules would lack the members.
lock() { take_lock; [ -e $home/owner ] || exit 0; }

render() { # argument: the program
    echo '*mangle'
    show $home/rules $home/list $home/resolved $home/learned $home/former $home/workstations $home/interface $run/clients |
        awk -v program="$1" '
        function pass(chain, packets) {print "-I METALSWARM-" chain, packets, "-j RETURN"}
        /^[-:]/ {print; next}
        $1 == "interface" && $3 {pass("MEMBERS", "-i " $2); print "-A METALSWARM-EGRESS -o", $2, "-g METALSWARM-CONTAINERS"}
        $2 !~ (program == "iptables" ? "^[0-9.]+(/[0-9]+)?$" : ":") {next}
        $1 == "member" || $1 == "trusted" {pass("MEMBERS", "-s " $2)}
        $1 == "member" || $1 == "floating" {print "-A METALSWARM-EGRESS -d", $2, "-g METALSWARM-CONTAINERS"}
        $1 == "admin" {pass("APIS", "-s " $2)}
        $1 == "former" {pass("SWARM", "-s " $2); pass("CONSUL", "-s " $2)}
        $1 == "client" {pass("CONTAINERS", "-s " $2 " -p tcp --dport 8501")}
        $1 == "bmc" {print "-A METALSWARM-BMCS -d", $2, ($3 ? "-p " $3 " --dport " $4 : ""), "-j DROP"}'
    echo COMMIT
}
load() { # One transaction for each IP version. The counters start again.
    for program in $(programs); do
        render "$program" | "$program-restore" --wait 30 --noflush
        for jump in 'INPUT -j METALSWARM-IN' 'FORWARD -j METALSWARM-OUT'; do
            # shellcheck disable=SC2086 # several words
            "$program" --wait 30 -t mangle -C $jump 2>/dev/null || "$program" --wait 30 -t mangle -I $jump
        done
    done
    live >$run/loaded
}

# Swarm has authenticated its nodes. They include those that were joined by hand, or while this host was away.
nodes() {
    networks=$(engine network ls -q -f driver=overlay 2>/dev/null) || return 1
    # shellcheck disable=SC2086 # one word for each id
    {
        [ -z "$networks" ] || engine network inspect -f '{{range .Peers}}{{println .IP}}{{end}}' $networks || true
        if ids=$(engine node ls -q); then engine node inspect -f '{{.Status.Addr}}' $ids || true; fi
    } 2>/dev/null | awk '/^[0-9a-f.:]+$/ && $0 != "0.0.0.0" {print "member", $0}'
}
learn() { sort -u | { grep -vxFf $home/list || true; } | save $home/learned; }
# The services of a Docker stack with `consul` get this variable.
consul_clients() { # arguments: containers
    # shellcheck disable=SC2016 # a template
    said=$(engine inspect --type container -f \
        '{{$id := .Id}}{{range .Config.Env}}{{if eq (index (split . "=") 0) "CONSUL_SERVERS"}}{{$id}}{{end}}{{end}}' \
        "$@" 2>/dev/null) || [ $? = 1 ] || return 1 # 1: one has been removed meanwhile
    echo "$said" | grep . || true
}
clients() {
    running=$(engine ps -q) || return 1
    [ -n "$running" ] || return 0
    # shellcheck disable=SC2086 # one word for each id
    ids=$(consul_clients $running) || return 1
    [ -n "$ids" ] || return 0
    # shellcheck disable=SC2016 # a template
    attached=$(engine network inspect docker_gwbridge -f '{{range $id, $its := .Containers}}
        {{$its.IPv4Address}} {{$id}}
        {{$its.IPv6Address}} {{$id}}{{end}}') || return 1
    echo "$attached" | grep -F "$ids" | awk 'NF == 2 && sub("/.*", "", $1) {print "client", $1, $2}'
}
resolve() { # BMCs with a DNS name. The host may not know the name, or have no name server.
    # shellcheck disable=SC2016
    awk '$1 == "bmc" && $2 !~ /^[0-9.]+$|:/' $home/list | timeout 20 sh -c 'while read -r _ name port; do
        getent ahosts "$name" | awk -v port="$port" "/STREAM/ {print \"bmc\", \$1, port}"; done' || true
}
take_list() { # standard input: the entries
    given=$(cat)
    echo "$given" | { grep -v '^former ' || true; } | save $home/list
    { show $home/former; echo "$given"; } | awk '$1 == "member" {member[$2]} $1 == "former" && !seen[$2]++ {all[++n] = $2}
        END {for (at = (n > 50 ? n - 49 : 1); at <= n; at++) if (!(all[at] in member)) print "former", all[at]}' |
        save $home/former
    show $home/learned | learn
    resolve | save $home/resolved
}
admit() { { show $home/workstations | grep -vxF "admin $1" || true; echo "admin $1"; } | tail -n 20 | save $home/workstations; }

case $1 in
observe)
    [ ! -e /etc/redhat-release ] || echo 'is_rhel yes'
    if ! command -v iptables-restore >/dev/null; then
        if [ -e /etc/redhat-release ]; then echo 'missing iptables-nft'; else echo 'missing iptables'; fi
    fi
    [ -d $home ] || exit 0
    echo 'installed yes'
    lock
    files=$(show $script $home/rules $units/$at_boot $units/$follower | sha256sum)
    echo "files ${files%% *}"
    show $home/interface | cut -d ' ' -f 1,2
    show $home/list | sed 's/^/entry /'
    show $home/learned | sed 's/^member/learned/'
    is_loaded || echo 'fault their rules are missing or changed'
    is_enabled || echo 'fault they are not closed at boot'
    if systemctl -q is-active docker.service && systemctl is-active $follower | grep -qxE 'inactive|failed'; then
        echo "fault $follower is stopped"
    fi
    ;;
sources) # arguments: the host's address, swarm.interface; standard input: members. Prints its addresses towards them.
    ip -o address show to "$2" | grep -q . || exit 0 # `network` or a hook may add it later
    sed 's/^/route get /' | ip -o -force -batch - 2>/dev/null | awk -v interface="$3" '$1 != "local" {
        for (at = 2; at < NF; at++) {if ($at == "dev") link = $(at + 1); if ($at == "src" && link != interface) print $(at + 1)}
    }' | sort -u
    ;;
install) # arguments: the stack, the workstation, swarm.interface; standard input: the entries
    take_lock
    take_list
    admit "$3"
    if [ -n "$4" ]; then # Its addresses are not in the inventory, so it is trusted as a whole.
        own=$(ip -o address show dev "$4" scope global 2>/dev/null | awk '{sub("/.*", "", $4); print $4; exit}')
        if [ -n "$own" ] && members | grep -qxF "$own"; then echo "interface $4"; else echo "interface $4 trusted"; fi
    fi | save $home/interface
    # Without Docker's answer, the follower asks again.
    if found=$(nodes); then echo "$found" | learn; fi
    if found=$(clients); then echo "$found" >$run/clients; fi
    load
    echo "$2" | save $home/owner
    sync $home
    exec 9>&-
    is_enabled || systemctl -q enable $at_boot $follower
    if systemctl -q is-active docker.service; then systemctl restart $follower; fi
    ;;
list) # argument: the stack; standard input: the entries
    [ "$(show $home/owner)" = "$2" ] || exit 0
    lock
    take_list
    load
    sync $home
    ;;
admit) # arguments: the stack, the workstation
    [ "$(show $home/owner)" = "$2" ] || exit 0
    lock
    admit "$3"
    load
    ;;
load)
    lock
    load
    ;;
containers)
    found=$(clients)
    lock
    [ "$found" != "$(show $run/clients)" ] || exit 0
    echo "$found" >$run/clients
    load
    ;;
tick) # A dropped packet may have come from a new node or client. Another program may have deleted the rules.
    if is_calm; then exit 0; fi
    counted=$(live -c)
    if echo "$counted" | grep -q '^\[[1-9].* -A METALSWARM-MEMBERS -j DROP'; then
        found=$(nodes)
        lock
        { show $home/learned; echo "$found"; } | learn
        load
    elif echo "$counted" | grep -q '^\[[1-9].* -A METALSWARM-CONTAINERS .* 8501 -j DROP'; then
        found=$(clients)
        lock
        echo "$found" >$run/clients
        load
    elif [ "$(echo "$counted" | cut -d ' ' -f 2-)" != "$(show $run/loaded)" ]; then
        lock
        load
    fi
    ;;
hourly)
    found=$(nodes)
    lock
    echo "$found" | learn
    resolve | save $home/resolved
    load
    ;;
follow) # until Docker stops. A failure ends nothing, because `docker events` would keep the unit from restarting.
    began=$(date +%s) ticks=0 is_behind=
    {
        while sleep 10 >/dev/null; do echo tick; done &
        echo begin
        docker -H unix:///var/run/docker.sock events --since "$began" -f type=container -f event=start -f event=die \
            --format '{{.Action}} {{.Actor.ID}}' || true
        kill $!
    } | while read -r event id; do
        case $event in
        begin) is_behind=yes ;;
        start) found=$(consul_clients "$id") && [ -z "$found" ] || is_behind=yes ;;
        die) ! grep -qsF "$id" $run/clients || is_behind=yes ;;
        tick)
            ticks=$((ticks + 1))
            if [ $((ticks % 360)) = 0 ]; then sh $script hourly || true; else is_calm || sh $script tick || true; fi
            ;;
        esac
        if [ -n "$is_behind" ] && sh $script containers; then is_behind=; fi
    done
    ;;
remove)
    [ -d $home ] || exit 0
    for program in $(programs); do
        command -v "$program-save" >/dev/null || continue
        saved=$("$program-save" -t mangle)
        echo "$saved" | awk 'BEGIN {print "*mangle"} /^:METALSWARM-/ {print; gone = gone "-X " substr($1, 2) "\n"}
            /^-A (INPUT|FORWARD) -j METALSWARM-/ {sub("-A", "-D"); print} END {print gone "COMMIT"}' |
            "$program-restore" --wait 30 --noflush
    done
    rm -rf $run $home
    ;;
esac
