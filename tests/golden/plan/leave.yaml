dead-manager-costs-quorum:
  state:
    dead: true
    destroying_cluster: false
    state: null
    node_id: null
    in_cluster: false
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: a, role: manager, down: true, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: w, role: worker, down: false, drained: false}]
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
    listed: [{id: w, role: worker, down: false, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: w, role: worker, down: true, drained: false}]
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
    listed: [{id: w, role: worker, down: false, drained: false}]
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
    listed: [{id: x, role: worker, down: true, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: true}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    listed: [{id: a, role: manager, down: false, drained: false}]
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
    - {id: w, role: worker, down: false, drained: false}
    - {id: x, role: worker, down: true, drained: false}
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
    - {id: a, role: manager, down: false, drained: false}
    - {id: d, role: manager, down: true, drained: false}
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
    listed: [{id: w, role: worker, down: false, drained: false}]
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
    listed: [{id: w, role: worker, down: false, drained: true}]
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
    listed: [{id: w, role: worker, down: false, drained: true}]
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
    listed: [{id: w, role: worker, down: false, drained: false}]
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
    listed: [{id: w, role: worker, down: true, drained: false}]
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
    listed: [{id: w, role: worker, down: false, drained: false}]
    managers: [a, b, c]
    reachable: [a, b, c]
  expect: [drain w, wait until empty w, leave, remove w]
