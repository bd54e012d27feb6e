title: a worker is promoted and a manager demoted in one edit, both in place
start:
  clusters: {blue: {managers: [n1, n2, n3]}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6, n7, n8, n9], labels: {tier: web}}
    spare: {hosts: []}
steps:
  - edit: {clusters: {blue: {managers: [n1, n2, n4]}}}
    says:
      - "blue: 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)"
      - "blue: n4 now runs the container manager"
      - "blue: n3 no longer runs the container manager"
    touched: &all
      dev: [FleetPlan]
      n1: [ConsulMember]
      n2: [ConsulMember]
      n3: [ConsulMember, SwarmNode, ManagerNode]
      n4: [ConsulMember, SwarmNode, ManagerNode]
      n5: [ConsulMember]
      n6: [ConsulMember]
      n7: [ConsulMember]
      n8: [ConsulMember]
      n9: [ConsulMember]
    order:
      - [update ConsulMember n4, update ConsulMember n3, ends]
      - [update SwarmNode n4, update SwarmNode n3, ends]
      - [update ManagerNode n4, update ManagerNode n3, ends]
  - edit: {clusters: {blue: {managers: [n1, n2, n3]}}}
    says:
      - "blue: 1. n3 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n4 is demoted to worker (3 voters, 2 needed, 1 may fail)"
      - "blue: n3 now runs the container manager"
      - "blue: n4 no longer runs the container manager"
    touched: *all
    order:
      - [update SwarmNode n3, update SwarmNode n4, ends]
