title: three managers become five, and five become three, in one edit each
full: true
start:
  clusters: {blue: {managers: [n1, n2, n3]}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6, n7, n8, n9], labels: {tier: web}}
    spare: {hosts: []}
steps:
  - edit: {clusters: {blue: {managers: [n1, n2, n3, n4, n5]}}}
    says:
      - "blue: 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n5 is promoted to manager (5 voters, 3 needed, 2 may fail)"
      - "blue: n4, n5 now run the container manager"
    touched: &all
      dev: [FleetPlan]
      n1: [ConsulMember]
      n2: [ConsulMember]
      n3: [ConsulMember]
      n4: [ConsulMember, SwarmNode, ManagerNode]
      n5: [ConsulMember, SwarmNode, ManagerNode]
      n6: [ConsulMember]
      n7: [ConsulMember]
      n8: [ConsulMember]
      n9: [ConsulMember]
  - edit: {clusters: {blue: {managers: [n1, n2, n3]}}}
    says:
      - "blue: 1. n4 is demoted to worker (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n5 is demoted to worker (3 voters, 2 needed, 1 may fail)"
      - "blue: n4, n5 no longer run the container manager"
    touched: *all
