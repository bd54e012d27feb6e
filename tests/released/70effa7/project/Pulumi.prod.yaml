# yaml-language-server: $schema=.venv/share/metalswarm/stack.json
# Written by `metalswarm init`. .venv/share/metalswarm/docs/settings.md explains every key.
config:
  metalswarm:fleet:
    inventory: [inventory/prod.yaml]
    consul:
      version: 1.15.4
      url: "http://10.76.2.1:8080/consul/1.15.4/consul"
      sha256: ad2723222870b641f9454e2c9695e2855abbf8055d863ab09ec9ce07e65b2e1a
    # The datacenter and the address pool cannot be changed later.
    clusters:
      blue:
        managers: [n1]
        consul: {datacenter: blue}
        swarm: {address_pool: 172.30.0.0/16}
    # These servers keep their systems. `generation: 1` installs them and ERASES THEIR DISKS.
    pools:
      managers: {cluster: blue, hosts: [n1]}
encryptionsalt: v1:/yKE8gosn0o=:v1:fC9Q2rZ804vQ7wdT:aF3SBY3LQzsxkqLO/OAOu9dy9t2dtw==
