title: a manager is reinstalled and comes back as manager; two workers are added meanwhile
full: true
start:
  clusters: {blue: {managers: [n3, n5, n7]}}
  pools:
    core: {cluster: blue, hosts: [n3, n7]}
    web: {cluster: blue, hosts: [n5, n6], labels: {tier: web}}
    spare: {hosts: [n1, n2, n4, n8, n9]}
steps:
  - edit:
      hosts: {n7: {generation: 2}}
      pools: {web: {hosts: [n1, n2, n5, n6]}, spare: {hosts: [n4, n8, n9]}}
    says:
      - "blue: n7 is reinstalled and joins again (meanwhile 2 voters, 2 needed, none may fail)"
      - "blue: n1, n2 join as worker"
      - "n7: WILL BE REINSTALLED, all data is lost"
    touched: {dev: [FleetPlan], n7: chain, n1: chain, n2: chain}
    reinstalled: [n7]
    order:
      - [delete SwarmNode n7, delete ConsulMember n7]
      - [delete ConsulMember n7, create ConsulMember n7]
      - [create ConsulMember n7, create SwarmNode n7]
      - [create ConsulMember n1, create SwarmNode n1]
