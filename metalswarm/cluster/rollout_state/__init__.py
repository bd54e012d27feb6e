"""State of the rollout that the threads of a run share. It does no I/O on hosts, and every layer may import it."""
