"""The language of Compose files: documents, variables, constraints and names."""
