# yaml-language-server: $schema=schema/stack.json
# Production: three racks, one cluster with a manager in each, a spare. Create the stack and its secrets:
#   pulumi stack init prod
#   openssl rand -base64 32 | pulumi config set --secret metalswarm:seed # only once, keep a copy
#   pulumi config set --secret metalswarm:bmc-dell # asks for user:password
#   pulumi config set --secret metalswarm:bmc-hpe # asks for user:password
#   pulumi config set --secret metalswarm:ssh-default < ~/.ssh/id_ed25519 # or its .pub file, to use ssh-agent
config:
  metalswarm:fleet:
    include: defaults.yaml
    inventory: [inventory/prod.yaml]
    boot: # the jump host has an interface in the VLAN of each rack
      - {host: bastion, interface: eno2, subnet: 10.77.1.0/24, gateway: 10.77.1.1, dns: [10.77.1.1]}
      - {host: bastion, interface: eno3, subnet: 10.77.2.0/24, gateway: 10.77.2.1, dns: [10.77.2.1]}
      - {host: bastion, interface: eno4, subnet: 10.77.3.0/24, gateway: 10.77.3.1, dns: [10.77.3.1]}
    clusters:
      blue:
        managers: [r1-01, r2-01, r3-01] # also Consul servers
        floating: {address: 10.80.0.100, ports: [443]} # in a VLAN that spans the racks
        consul: {datacenter: dc1}
        swarm: {address_pool: 172.30.0.0/16, interface: bond0, mtu: 9000}
        backup: {folder: /srv/backup/blue, keep: 30}
    pools:
      managers:
        cluster: blue
        hosts: [r1-01, r2-01, r3-01]
        generation: 1
        power_restore: on
        system: debian-12
        storage: {system: {count: 2, size: {at_most: 1TB}}}
        network:
          nics: {count: 2, speed: 25Gb/s}
          bond: lacp
          mtu: 9000
          vlans: {front: {id: 40, subnet: 10.80.0.0/16}}
      web:
        cluster: blue
        hosts: [r1-02, r2-02]
        generation: 1
        labels: {tier: web}
        system: debian-12
        storage: {system: {count: 2, size: {at_most: 1TB}}, docker: {kind: nvme}}
        network: {nics: {count: 2, speed: 25Gb/s}, bond: lacp, mtu: 9000}
      db:
        cluster: blue
        hosts: [r3-02]
        generation: 1
        labels: {tier: db}
        on_stuck: stop
        ready: {memory: 64GiB}
        system: debian-12
        storage: {system: {count: 2, size: {at_most: 1TB}}, docker: {count: 2, kind: nvme}}
        network:
          nics: {count: 2, speed: 25Gb/s}
          bond: lacp
          mtu: 9000
          vlans: {backup: {id: 30, subnet: 10.78.0.0/16}}
      edge: {cluster: blue, hosts: [vm-01], labels: {tier: edge}} # generation 0: joins with the system that it has
      spare: {purpose: free, hosts: [r1-03], generation: 1, power: off, system: debian-12}
    hosts:
      r3-02: {labels: {disk: nvme}}
