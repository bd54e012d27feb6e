"""The command `metalswarm-https` of a manager. It connects lego, Consul and Traefik.

These files are copied to the host, with the modules that they import. All use only Python 3.9's standard library.
"""
