"""The feature `network`: cards, bonds, VLANs, gateways and DNS servers."""
