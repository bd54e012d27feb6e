"""The key `build` of services: which images a Docker stack needs, and their tags. No engine is asked."""
