title: the container manager moves from a manager to a worker
full: true
start:
  clusters: {blue: {managers: [n1, n2, n3]}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6, n7, n8, n9], labels: {tier: web}}
    spare: {hosts: []}
steps:
  - edit: {clusters: {blue: {manager: {nodes: [n1, n2, n4]}}}}
    says:
      - "blue: n4 now runs the container manager"
      - "blue: n3 no longer runs the container manager"
    touched: {dev: [FleetPlan], n3: [ManagerNode], n4: [ManagerNode]}
    order:
      - [update ManagerNode n4, update ManagerNode n3, ends]
