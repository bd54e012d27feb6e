# yaml-language-server: $schema=schema/stack.json
# Written by `metalswarm adopt` from a running cluster of this stack.
# To do: bmc of n1, n2: replace `none`, so that Metalswarm can switch power and reinstall
config:
  metalswarm:fleet:
    inventory: [inventory/blue.yaml]
    limits: {destroy: refuse}
    docker: {package: docker.io, version: 20.10.24+dfsg1-1+b3}
    consul:
      version: 1.15.4
      url: "https://mirror.example.net/consul"
      sha256: abababababababababababababababababababababababababababababababab
    clusters:
      blue:
        managers: [n1]
        consul: {datacenter: dc1, servers: [n1]}
        swarm: {address_pool: 172.30.0.0/16, data_path_port: 4790}
        manager: {driver: stackengine, nodes: [n1], url: "https://mirror.example.net/se", sha256: cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd}
    pools:
      managers: {cluster: blue, hosts: [n1]}
      workers: {cluster: blue, hosts: [n2]}
    hosts:
      n1: {labels: {tier: web}}
      n2: {labels: {tier: web}}
