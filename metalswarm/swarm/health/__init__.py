"""The health of a task, according to its container.

If the swarm elects a leader while a task waits for its first health check, the node reports the task as running at
once, and never adds it to Swarm's DNS and load balancer. Only a new task cures that.

A new leader stores each network again, and copies it into the records of its tasks. The node's agent cancels a start
when the task's record changes, and takes the error of its second attempt, `ErrTaskStarted`, for a success.
Source: swarmkit, manager/allocator/network.go, agent/task.go and agent/exec/controller.go; moby, issue 35508.
"""
