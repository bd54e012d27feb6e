"""The steps and guards of an update that keep services with their data."""
