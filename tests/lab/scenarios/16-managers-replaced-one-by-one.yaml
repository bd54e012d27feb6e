title: all three managers are replaced by other hosts, one by one, and switched off
full: true
start:
  limits: {dissolve: [green]} # of the scenario before
  clusters: {blue: {managers: [n1, n2, n4]}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6], labels: {tier: web}}
    spare: {hosts: [n7, n8, n9]}
steps:
  - edit:
      clusters: {blue: {managers: [n3, n2, n4]}}
      pools: {core: {hosts: [n2, n3]}, spare: {hosts: [n1, n7, n8, n9]}}
    says:
      - "blue: 1. n3 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n1 leaves (3 voters, 2 needed, 1 may fail)"
      - "blue: n3 now runs the container manager"
    touched:
      dev: [FleetPlan]
      n1: chain
      n2: [ConsulMember]
      n3: [ConsulMember, SwarmNode, ManagerNode]
      n4: [ConsulMember]
      n5: [ConsulMember]
      n6: [ConsulMember]
    order:
      - [update SwarmNode n3, delete SwarmNode n1, ends]
      - [update ConsulMember n3, delete ConsulMember n1, ends]
      - [update ManagerNode n3, delete ManagerNode n1, ends]
      - [delete SwarmNode n1, delete ConsulMember n1]
  - edit:
      clusters: {blue: {managers: [n3, n5, n4]}}
      pools: {core: {hosts: [n3]}, spare: {hosts: [n1, n2, n7, n8, n9]}}
    says:
      - "blue: 1. n5 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n2 leaves (3 voters, 2 needed, 1 may fail)"
      - "blue: n5 now runs the container manager"
    touched:
      dev: [FleetPlan]
      n2: chain
      n3: [ConsulMember]
      n4: [ConsulMember]
      n5: [ConsulMember, SwarmNode, ManagerNode]
      n6: [ConsulMember]
    order:
      - [update SwarmNode n5, delete SwarmNode n2, ends]
      - [update ConsulMember n5, delete ConsulMember n2, ends]
  - edit:
      clusters: {blue: {managers: [n3, n5, n7]}}
      pools: {core: {hosts: [n3, n7]}, web: {hosts: [n5, n6]}, spare: {hosts: [n1, n2, n4, n8, n9]}}
    says:
      - "blue: 1. n7 joins as manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n4 leaves (3 voters, 2 needed, 1 may fail)"
    touched:
      dev: [FleetPlan]
      n3: [ConsulMember]
      n4: chain
      n5: [ConsulMember]
      n6: [ConsulMember]
      n7: chain
    order:
      - [create SwarmNode n7, delete SwarmNode n4, ends]
      - [create ConsulMember n7, delete ConsulMember n4, ends]
