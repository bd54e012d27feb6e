"""Waits for services, rebalancing, and advice for services that do not run."""
