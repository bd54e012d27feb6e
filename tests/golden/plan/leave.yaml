dead-manager-costs-quorum:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [b]
  expect:
    decision: Wait
    reason: its demotion would lose the quorum (1 of 3 managers reachable)

dead-manager-unproven-down:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: a, name: n1, voter: true, state: down, availability: active}]
    managers: [a, b, c]
    reachable: [b, c]
    proven: false
  expect: [wait until down in Consul a, demote a, remove a]

dead-manager-unproven:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [b, c]
    proven: false
  expect: [wait until down a, wait until down in Consul a, demote a, remove a]

dead-manager:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [b, c]
  expect: [demote a, wait until down a, remove a]

dead-worker-unproven:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
    proven: false
  expect: [wait until down w, remove w]

dead-worker:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [wait until down w, remove w]

dissolving-dead:
  state:
    dead: true
    destroying_cluster: true
    state: null
    node_id: null
    in_cluster: false
    listed: []
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: []

dissolving-left:
  state:
    dead: false
    destroying_cluster: true
    state: inactive
    node_id: null
    in_cluster: false
    listed: []
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: []

dissolving-manager:
  state:
    dead: false
    destroying_cluster: true
    state: active
    node_id: a
    in_cluster: true
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a]
    reachable: [a]
  expect: [leave]

error-state-down:
  state:
    dead: false
    destroying_cluster: false
    state: error
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: down, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [leave, remove w]

error-state-not-yet-down:
  state:
    dead: false
    destroying_cluster: false
    state: error
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [leave, remove w]

in-another-swarm:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: z
    in_cluster: false
    listed: [{id: x, name: n1, voter: false, state: down, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [remove x]

manager-costs-quorum:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: a
    in_cluster: true
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b]
  expect:
    decision: Wait
    reason: its demotion would lose the quorum (2 of 3 managers reachable)

manager-emptied:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: a
    in_cluster: true
    listed: [{id: a, name: n1, voter: true, state: ready, availability: drain}]
    managers: [a, b, c]
    reachable: [a, b, c]
    emptied: true
  expect: [demote a, wait for the worker role a, leave, remove a]

manager-last:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: a
    in_cluster: true
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a]
    reachable: [a]
  expect: {decision: Wait, reason: it is the last manager; another one must join first}

manager:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: a
    in_cluster: true
    listed: [{id: a, name: n1, voter: true, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect:
  - drain a
  - wait until empty a
  - demote a
  - wait for the worker role a
  - leave
  - remove a

not-listed-any-more:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed: []
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [leave]

nothing-left:
  state:
    dead: false
    destroying_cluster: false
    state: inactive
    node_id: null
    in_cluster: false
    listed: []
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: []

stale-ids-first:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed:
    - {id: w, name: n1, voter: false, state: ready, availability: active}
    - {id: x, name: n1, voter: false, state: down, availability: active}
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [remove x, drain w, wait until empty w, leave, remove w]

stale-manager-first:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: a
    in_cluster: true
    listed:
    - {id: a, name: n1, voter: true, state: ready, availability: active}
    - {id: d, name: n1, voter: true, state: down, availability: active}
    managers: [a, b, c, d]
    reachable: [a, b, c]
  expect:
  - demote d
  - remove d
  - drain a
  - wait until empty a
  - demote a
  - wait for the worker role a
  - leave
  - remove a

unknown-to-a-silent-swarm:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: []
    reachable: []
  expect: {decision: Wait, reason: no manager can be reached to remove it}

worker-drained:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: ready, availability: drain}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [wait until empty w, leave, remove w]

worker-emptied:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: ready, availability: drain}]
    managers: [a, b, c]
    reachable: [a, b, c]
    emptied: true
  expect: [leave, remove w]

worker-left-already:
  state:
    dead: false
    destroying_cluster: false
    state: inactive
    node_id: null
    in_cluster: false
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [wait until down w, remove w]

worker-left-and-down:
  state:
    dead: false
    destroying_cluster: false
    state: inactive
    node_id: null
    in_cluster: false
    listed: [{id: w, name: n1, voter: false, state: down, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [remove w]

worker:
  state:
    dead: false
    destroying_cluster: false
    state: active
    node_id: w
    in_cluster: true
    listed: [{id: w, name: n1, voter: false, state: ready, availability: active}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [drain w, wait until empty w, leave, remove w]
