"""Pure functions that turn stored data of an older format into the present one, each time it is read.

| format | version | change |
|---|---|---|
| 1 | 0.1, 4067d1b | |
| 2 | 0.2, 70effa7 | `FleetPlan` has all settings; services are Docker stacks; the journal has resources |
| 3 | 0.3, 54d4e9f | new wording of waits in the logs of updates |
| 4 | 0.4, efd2f97 | `unsettled` of `DockerStacks` describes each repair |
| 5 | 0.5, 9da3a9f | `unfinished` of `DockerStacks` names the stacks that have failed |
| 6 | 0.6, 2b0453d0 | `FleetPlan` names the version |
| 7 | | state, journal and data directory have this number; `FleetPlan` has the used consents |

One state can mix formats: Pulumi keeps the outputs of a resource that needs no update, or whose host is on hold. So the
number cannot select the migrations. Each one recognises its old data, and returns all other data unchanged.

A new key needs no migration if its absence means "unknown" or its default, and the next update fills it in.
"""
