adopted:
  old: null
  new: {n1: manager kept, n2: worker kept}
  expect:
  - 'n1 joins as manager (Swarm: 1 voter, 1 needed, none may fail)'
  - n2 joins as worker
  - n1, n2 keep the existing Docker Engine configuration; no Docker API on port 2475

birth-of-many:
  old: null
  new:
    n1: manager server
    n2: manager server
    n3: manager server
    w01: worker
    w02: worker
    w03: worker
    w04: worker
    w05: worker
    w06: worker
    w07: worker
    w08: worker
    w09: worker
    w10: worker
    w11: worker
    w12: worker
    w13: worker
    w14: worker
    w15: worker
    w16: worker
    w17: worker
    w18: worker
    w19: worker
    w20: worker
    w21: worker
    w22: worker
    w23: worker
    w24: worker
    w25: worker
    w26: worker
    w27: worker
    w28: worker
    w29: worker
    w30: worker
    w31: worker
    w32: worker
    w33: worker
    w34: worker
    w35: worker
    w36: worker
    w37: worker
    w38: worker
    w39: worker
    w40: worker
    w41: worker
    w42: worker
    w43: worker
    w44: worker
    w45: worker
    w46: worker
    w47: worker
    w48: worker
    w49: worker
    w50: worker
  expect:
  - n1, n2, n3 join as manager (3 voters, 2 needed, 1 may fail)
  - w01, w02, w03, w04, w05, w06 and 44 more join as worker

birth:
  old: null
  new: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  expect: ['n1, n2, n3 join as manager (3 voters, 2 needed, 1 may fail)', n4 joins as worker]

consul-server-moves:
  old: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  new: {n1: manager, n2: manager server, n3: manager server, n4: worker server}
  expect:
  - '1. n4 becomes Consul server (Consul: 4 voters, 3 needed, 1 may fail)'
  - '2. n1 becomes Consul client (Consul: 3 voters, 2 needed, 1 may fail)'

dead-goes-first:
  old:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: manager server
    n5: manager server down
  new: {n1: manager server, n2: manager server, n3: manager server}
  expect:
  - 1. n5 leaves (4 voters, 3 needed, 1 may fail)
  - 2. n4 leaves (3 voters, 2 needed, 1 may fail)

everything:
  old:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: worker
    n5: worker
    n6: worker
    n7: worker down
  new:
    n1: manager server container
    n2: manager server g2
    n4: manager server
    n3: worker
    n5: worker down
    n7: worker
    n8: worker
  expect:
  - 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)
  - 2. n2 is reinstalled and joins again (meanwhile 3 voters, 2 needed, 1 may fail)
  - 3. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)
  - n8 joins as worker
  - n6 leaves
  - n1 now runs the container manager
  - n5 is declared lost and counts as failed
  - n7 counts as working again

evicted:
  old: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  new:
    n1: manager server
    n2: manager server held evicted
    n3: manager server
    n4: worker
  expect:
  - n2 is now on hold and counts as failed
  - n2 is evicted while on hold; 2 of 3 managers remain, none may fail; 2 of 3 Consul servers remain, none may fail

five-to-three:
  old:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: manager server
    n5: manager server
  new: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  expect:
  - 1. n4 is demoted to worker (4 voters, 3 needed, 1 may fail)
  - 2. n5 leaves (3 voters, 2 needed, 1 may fail)

grow:
  old: {n1: manager server, n2: worker}
  new: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  expect:
  - 1. n2 is promoted to manager (2 voters, 2 needed, none may fail)
  - 2. n3 joins as manager (3 voters, 2 needed, 1 may fail)
  - n4 joins as worker

manager-comes-back-as-worker:
  old: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  new: {n1: manager server, n2: manager server, n3: worker g2, n4: manager server}
  expect:
  - 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)
  - 2. n3 is reinstalled and joins again as worker (3 voters, 2 needed, 1 may fail)

on-hold-waits:
  old: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  new:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: worker g2 held
    n5: worker held
  expect: ['n4, n5 are on hold and not changed', n4 is now on hold and counts as failed]

one-rack:
  old: null
  new:
    n1: manager server %lab
    n2: manager server %lab
    n3: manager server
    n4: worker %lab
  expect: ['n1, n2, n3 join as manager (3 voters, 2 needed, 1 may fail)', n4 joins as worker]

racks-apart:
  old: {n1: manager server, n2: manager server, n3: manager server}
  new:
    n1: manager server %r1
    n2: manager server %r2
    n3: manager server %r3
    n4: worker %r3
    n5: manager server %r4
    n6: manager server %r5
  expect:
  - 1. n5 joins as manager (4 voters, 3 needed, 1 may fail)
  - 2. n6 joins as manager (5 voters, 3 needed, 2 may fail)
  - n4 joins as worker

racks:
  old: null
  new:
    n1: manager server %r1
    n2: manager server %r1
    n3: manager server %r2
    n4: worker %r3
  expect:
  - 'if rack r1 fails, the cluster loses its quorum: 1 of 3 voters left, 2 needed'
  - n1, n2, n3 join as manager (3 voters, 2 needed, 1 may fail)
  - n4 joins as worker

reinstall-and-swap:
  old:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: manager server
    n5: manager server
  new:
    n1: manager server g2
    n2: manager server
    n3: manager server
    n4: manager server
    n6: manager server
  expect:
  - 1. n6 joins as manager (6 voters, 4 needed, 2 may fail)
  - 2. n1 is reinstalled and joins again (meanwhile 5 voters, 3 needed, 2 may fail)
  - 3. n5 leaves (5 voters, 3 needed, 2 may fail)

reinstall-one:
  old: {n1: manager server, n2: manager server, n3: manager server}
  new: {n1: manager server, n2: manager server g2, n3: manager server}
  expect: ['n2 is reinstalled and joins again (meanwhile 2 voters, 2 needed, none may fail)']

replace-all-in-place-of-three:
  old: {n1: manager server, n2: manager server, n3: manager server}
  new: {n4: manager server, n5: manager server, n6: manager server}
  expect:
  - 1. n4 joins as manager (4 voters, 3 needed, 1 may fail)
  - 2. n5 joins as manager (5 voters, 3 needed, 2 may fail)
  - 3. n6 joins as manager (6 voters, 4 needed, 2 may fail)
  - 4. n1 leaves (5 voters, 3 needed, 2 may fail)
  - 5. n2 leaves (4 voters, 3 needed, 1 may fail)
  - 6. n3 leaves (3 voters, 2 needed, 1 may fail)

swap-one:
  old: {n1: manager server, n2: manager server, n3: manager server, n6: worker}
  new: {n1: manager server, n2: manager server, n6: manager server, n3: worker}
  expect:
  - 1. n6 is promoted to manager (4 voters, 3 needed, 1 may fail)
  - 2. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)

taken-over:
  old: {n1: manager server kept, n2: worker kept}
  new: {n1: manager server, n2: worker kept, n3: worker kept}
  expect:
  - n3 joins as worker
  - n3 keeps the existing Docker Engine configuration; no Docker API on port 2475
  - n1 has Docker Engine reconfigured and restarted

three-to-five:
  old: {n1: manager server, n2: manager server, n3: manager server, n4: worker}
  new:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: manager server
    n5: manager server
  expect:
  - 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)
  - 2. n5 joins as manager (5 voters, 3 needed, 2 may fail)

unchanged:
  old: {n1: manager server, n2: manager server, n3: manager server}
  new: {n1: manager server, n2: manager server, n3: manager server}
  expect: []

worker-comes-back-as-manager:
  old: {n1: manager server, n2: worker, n3: worker}
  new: {n1: manager server, n2: manager server g2, n3: manager server}
  expect:
  - 1. n3 is promoted to manager (2 voters, 2 needed, none may fail)
  - 2. n2 is reinstalled and joins again as manager (3 voters, 2 needed, 1 may fail)

workers-only:
  old:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: worker
    n5: worker
  new:
    n1: manager server
    n2: manager server
    n3: manager server
    n4: worker g2
    n6: worker
    n7: worker
  expect: ['n6, n7 join as worker', n4 is reinstalled and joins again, n5 leaves]
