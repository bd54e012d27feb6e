"""Health checks of all BMCs and hosts, with a next step for each problem."""
