"""The networks of a swarm: their MTU, and the forwarding of published ports."""
