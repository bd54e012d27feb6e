"""This workstation: its files, processes and cache, and the installed manual."""
