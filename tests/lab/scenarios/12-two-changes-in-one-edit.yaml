title: one edit moves two workers to green, as managers of it, and swaps a manager of blue
full: true
start:
  clusters: {blue: {managers: [n1, n2, n3]}, green: {managers: [n7], consul: {datacenter: dc2}}}
  pools:
    core: {cluster: blue, hosts: [n1, n2, n3]}
    web: {cluster: blue, hosts: [n4, n5, n6, n8, n9], labels: {tier: web}}
    leaf: {cluster: green, hosts: [n7]}
    spare: {hosts: []}
steps:
  - edit:
      clusters: {blue: {managers: [n1, n2, n4]}, green: {managers: [n7, n8, n9]}}
      pools: {web: {hosts: [n4, n5, n6]}, leaf: {hosts: [n7, n8, n9]}}
    says:
      - "blue: 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)"
      - "blue: 2. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)"
      - "blue: n8, n9 leave"
      - "blue: n4 now runs the container manager"
      - "blue: n3 no longer runs the container manager"
      - "green: 1. n8 joins as manager (2 voters, 2 needed, none may fail)"
      - "green: 2. n9 joins as manager (3 voters, 2 needed, 1 may fail)"
    touched:
      dev: [FleetPlan]
      n1: [ConsulMember]
      n2: [ConsulMember]
      n3: [ConsulMember, SwarmNode, ManagerNode]
      n4: [ConsulMember, SwarmNode, ManagerNode]
      n5: [ConsulMember]
      n6: [ConsulMember]
      n7: [ConsulMember]
      n8: chain
      n9: chain
    order:
      - [update ConsulMember n4, update ConsulMember n3, ends]
      - [update SwarmNode n4, update SwarmNode n3, ends]
      - [delete SwarmNode n8, create SwarmNode n8]
      - [delete ConsulMember n9, create ConsulMember n9]
      - [create ConsulMember n9, create SwarmNode n9]
