"""The text of the nftables table. No I/O."""

from collections.abc import Collection, Iterator

from metalswarm.features.firewall.spec import BOOT_PORTS, FirewallSpec

# Both hooks come after connection tracking (-200). Docker rewrites the destination of published ports between them
# (-100), so `restrict` sees the published number, and `admit` sees whether Docker has published it.
# Only replies pass by their state, so an address that is removed loses its open connections too.
# For a container without an IPv6 address, Docker rewrites nothing, and its proxy listens on the `published` port.
_TABLE = """\
table inet metalswarm
delete table inet metalswarm
table inet metalswarm {{
    set members4 {{ type ipv4_addr; }}
    set members6 {{ type ipv6_addr; }}
    set published {{ type inet_proto . inet_service; }}
    chain trusted {{
        iifname {{ "lo", "docker0", "docker_gwbridge" }} accept
        iifname "br-*" accept
        ip saddr @members4 accept
        ip6 saddr @members6 accept
        {trusted}
    }}
    chain restrict {{
        type filter hook prerouting priority -150; policy accept;
        jump trusted
        {cluster}
        ct direction reply accept
        {restricted}
    }}
    chain admit {{
        type filter hook prerouting priority -90; policy drop;
        jump trusted
        ct direction reply accept
        ct state related accept
        ct status dnat accept
        meta l4proto 58 accept comment "ICMPv6"
        udp sport . udp dport {{ 67 . 68, 547 . 546 }} accept comment "DHCP client"
        {boot}
        fib daddr type != local drop
        meta l4proto 1 accept comment "ICMP"
        meta nfproto ipv6 meta l4proto . th dport @published accept
        {listed}
    }}
{chains}}}
"""
# Routers do not forward these groups.
_VRRP = 'ip daddr 224.0.0.0/24 ip protocol 112 accept comment "VRRP"'


def render_rules(spec: FirewallSpec) -> str:
    """Return the commands that replace the table. Its sets are empty."""
    ports = spec.sources
    parts = {
        "trusted": (*_from(spec.members, "accept"), *([_VRRP] if spec.vrrp else [])),
        "cluster": (f"{_to(port)} drop" for port in spec.cluster_ports),
        "restricted": (f"{_to(port)} jump sources{at}" for at, port in enumerate(ports)),
        "boot": (f'iifname "{name}" {_to(port)} accept' for name in spec.boot for port in BOOT_PORTS),
        "listed": (f"{_to(port)} accept" for port in ports),
    }
    chains = "".join(
        f"    chain sources{at} {{ {'; '.join([*_from(sources, 'return'), 'drop'])}; }}\n"
        for at, sources in enumerate(ports.values())
    )
    return _TABLE.format(chains=chains, **{name: "\n        ".join(rules) for name, rules in parts.items()})


def _to(port: str) -> str:
    return "{1} dport {0}".format(*port.split("/"))


def _from(networks: Collection[str], verdict: str) -> Iterator[str]:
    """Yield a rule for each network, because older versions of nft refuse a set whose networks overlap."""
    return (f"{'ip6' if ':' in network else 'ip'} saddr {network} {verdict}" for network in networks)
