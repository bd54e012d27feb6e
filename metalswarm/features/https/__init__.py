"""Certificates for the HTTPS proxies on the managers. `compose/generated/proxy.py` has the proxies themselves."""
