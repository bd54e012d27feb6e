# yaml-language-server: $schema=schema/stack.json
# Written by `metalswarm adopt` from a running swarm that was created by hand.
# To do: hosts.n5: correct its SSH access and BMC, then remove hold
# To do: bmc of n1, n2, n3, n4, n5: replace `none`, so that Metalswarm can switch power and reinstall
config:
  metalswarm:fleet:
    inventory: [inventory/main.yaml]
    limits: {destroy: refuse}
    docker: {package: docker-ce, version: 24.0.7-1~debian.12~bookworm, daemon: {mtu: 1400}}
    clusters:
      main:
        managers: [n1, n2, n3]
        consul: {datacenter: main}
        swarm: {address_pool: 172.30.0.0/16, data_path_port: 4790}
    pools:
      managers: {cluster: main, hosts: [n1, n3], engine: keep}
      managers-drain: {cluster: main, hosts: [n2], engine: keep, availability: drain}
      workers: {cluster: main, hosts: [n4, n5], engine: keep}
