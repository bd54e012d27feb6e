title: one manager becomes three, and three become one, in one edit each
full: true
start:
  clusters: {blue: {managers: [n1, n2, n4]}, green: {managers: [n7], consul: {datacenter: dc2}}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5], labels: {tier: web}}
    leaf: {cluster: green, hosts: [n6, n7, n8]}
    spare: {hosts: [n9]}
steps:
  - edit: {clusters: {green: {managers: [n6, n7, n8]}}}
    says:
      - "green: 1. n6 is promoted to manager (2 voters, 2 needed, none may fail)"
      - "green: 2. n8 is promoted to manager (3 voters, 2 needed, 1 may fail)"
      - "green: n6, n8 now run the container manager"
    touched: &all
      dev: [FleetPlan]
      n6: [ConsulMember, SwarmNode, ManagerNode]
      n7: [ConsulMember]
      n8: [ConsulMember, SwarmNode, ManagerNode]
  - edit: {clusters: {green: {managers: [n7]}}}
    says:
      - "green: 1. n6 is demoted to worker (2 voters, 2 needed, none may fail)"
      - "green: 2. n8 is demoted to worker (1 voter, 1 needed, none may fail)"
      - "green: n6, n8 no longer run the container manager"
    touched: *all
