"""The four components that a program creates.

Their resources are registered at the root of the stack, by the classes of the same names in `internal/`, which the
stack file uses too. So a host keeps its URNs in every cluster and in every form of program.
"""

from metalswarm.components.public.consul_cluster import ConsulCluster
from metalswarm.components.public.docker_host import DockerHost
from metalswarm.components.public.stackengine import StackEngine
from metalswarm.components.public.swarm_cluster import SwarmCluster

__all__ = ["ConsulCluster", "DockerHost", "StackEngine", "SwarmCluster"]
