"""Local volumes: each service is bound to the host that has its data, and the data moves before the service does."""
