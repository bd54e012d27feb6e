title: a worker leaves blue and gives birth to green, with its engine as it is
start:
  clusters: {blue: {managers: [n1, n2, n3]}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6, n7, n8, n9], labels: {tier: web}}
    spare: {hosts: []}
steps:
  - edit:
      clusters: {green: {managers: [n7], consul: {datacenter: dc2}}}
      pools:
        web: {hosts: [n4, n5, n6, n8, n9]}
        leaf: {cluster: green, hosts: [n7]}
    says:
      - "blue: n7 leaves"
      - "green: n7 joins as manager (1 voter, 1 needed, none may fail)"
    touched: {dev: [FleetPlan], green: [ClusterIdentity, ConsulFormed, SwarmFormed, RingFormed], n7: chain}
    order:
      - [delete ManagerNode n7, delete SwarmNode n7]
      - [delete ConsulMember n7, create ConsulMember n7]
      - [delete SwarmNode n7, create SwarmNode n7]
      - [create ConsulMember n7, create SwarmNode n7]
