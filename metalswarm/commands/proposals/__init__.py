"""Edits of the settings that commands propose: larger and smaller pools, and replacements for dead hosts."""
