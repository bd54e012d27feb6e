"""The command `metalswarm-https` of a manager. It connects lego, Consul and Traefik.

These files are copied to the host, so they use only Python 3.9's standard library and the modules in `files.py`.
"""
