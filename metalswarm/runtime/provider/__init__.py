"""State of a run in the provider process, and what the engine does not tell a provider."""
