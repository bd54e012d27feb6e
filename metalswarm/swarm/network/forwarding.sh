# read the ports on which tasks listen, and what this node forwards through the ingress network
# shellcheck shell=sh
# Arguments: the containers of the tasks on this node.
if [ ! -e /proc/net/ip_vs ] && ! modprobe --dry-run --quiet ip_vs 2>/dev/null; then
    echo 'has_ipvs no'
    exit 0
fi
# A container may end at any time, and then listens on nothing.
inspect() { docker --host unix:///var/run/docker.sock container inspect --format '{{.Id}} {{.State.Pid}}' "$@"; }
[ $# = 0 ] || inspect "$@" | while read -r container pid; do
    nsenter --net="/proc/$pid/ns/net" ss --no-header --listening --numeric --tcp --udp |
        awk -v container="$container" '{print "socket", container, $1, $5}'
done

# The rest are Docker's internals. A part that is missing here makes them unknown, which is no error.
pid=$(systemctl show --property=MainPID --value docker.service)
# The engine's own mounts, because its directory for them is a setting.
sandbox=$(sed -n 's|^[^ ]* [^ ]* [^ ]* [^ ]* \([^ ]*/netns/ingress_sbox\) .*|\1|p' "/proc/$pid/mountinfo")
[ -n "$sandbox" ] || exit 0
inside=$(nsenter --net="/proc/$pid/root${sandbox%%[[:space:]]*}" sh -ec '
    ip -oneline -4 address
    iptables --wait 10 --table nat --list-rules POSTROUTING
    iptables --wait 10 --table mangle --list-rules PREROUTING
    [ ! -e /proc/net/ip_vs ] || cat /proc/net/ip_vs') || exit 0
printf '%s\n' "$inside" | sed 's/^/sandbox /'
iptables --wait 10 --table nat --list-rules | sed 's/^/host /'
