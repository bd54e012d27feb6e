# read what this node forwards through the ingress network
# shellcheck shell=sh
if [ ! -e /proc/net/ip_vs ] && ! modprobe --dry-run --quiet ip_vs 2>/dev/null; then
    echo 'no IPVS'
    exit 0
fi
pid=$(systemctl show --property=MainPID --value docker.service)
# The engine's own mounts, because its directory for them is a setting.
sandbox=$(sed -n 's|^[^ ]* [^ ]* [^ ]* [^ ]* \([^ ]*/netns/ingress_sbox\) .*|\1|p' "/proc/$pid/mountinfo")
if [ -z "$sandbox" ]; then
    echo "Docker's ingress sandbox was not found" >&2
    exit 1
fi
iptables --wait 10 --table nat --list-rules
nsenter --net="/proc/$pid/root${sandbox%%[[:space:]]*}" sh -ec '
    iptables --wait 10 --table mangle --list-rules PREROUTING
    [ ! -e /proc/net/ip_vs ] || cat /proc/net/ip_vs'
