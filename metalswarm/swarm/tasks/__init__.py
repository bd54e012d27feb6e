"""Decisions about the tasks of services when nodes change, and the errors of tasks."""
