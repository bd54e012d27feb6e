"""Reading of settings from files, and from a program."""
