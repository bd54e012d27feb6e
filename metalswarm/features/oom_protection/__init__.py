"""A lower OOM score for Consul on each member of a cluster, so that the kernel kills a greedy container first."""
