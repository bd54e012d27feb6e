# Prints the packet filter, addresses and listening ports of a host.
# Arguments: address of the host, interface of the swarm. An nft chain of iptables is in the table `ip filter` or `ip mangle`.
# shellcheck shell=sh

address=$1
if [ -n "$2" ]; then address=$(ip -o addr show dev "$2" scope global | awk '{sub("/.*", "", $4); print $4; exit}'); fi
echo "address $address"
ss -Hlntu | awk '{port = $5; sub(".*:", "", port); sub(":[^:]*$", "", $5); print "listens", port "/" $1, $5}'
name=$(ip -o addr show | awk -v a="$address" '{sub("/.*", "", $4)} $4 == a {print $2; exit}')
ip -o addr show scope global | awk '{sub("/.*", "", $4); print "has", $4}'
if nft list chain inet metalswarm admit >/dev/null 2>&1; then echo managed yes; fi
# The first chain for incoming packets whose line has the word $1. The floating address's chain only counts packets.
chain() {
  nft list chains 2>/dev/null | awk -v word="$1" '
    $1 == "table" {table = $2 " " $3}
    $1 == "chain" {chain = $2}
    /hook input/ && index($0, word) && table !~ /^ip6? (filter|mangle)$/ && table !~ / (firewalld|metalswarm_floating)$/ {
      print table, chain; exit
    }'
}
if firewall-cmd --state >/dev/null 2>&1; then
  zone=$(firewall-cmd --get-zone-of-interface="$name" 2>/dev/null) || zone=$(firewall-cmd --get-default-zone) || zone=
  echo "filter firewalld $zone"
elif ufw status 2>/dev/null | grep -q '^Status: active'; then echo 'filter ufw'
elif [ -n "$(chain 'policy drop')" ]; then echo "filter nft $(chain 'policy drop')"
elif iptables -S INPUT 2>/dev/null | grep -Eq -e '-P INPUT DROP|-j (DROP|REJECT)'; then echo 'filter iptables'
elif [ -n "$(chain hook)" ]; then echo "filter nft $(chain hook)"
fi
