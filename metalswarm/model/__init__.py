"""Services, tasks, nodes and volumes of a swarm, and the answers to questions about them. No I/O.

The managers' timers run this package too, so it needs only Python 3.9 and its standard library.
"""
