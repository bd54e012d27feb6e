"""Certificates for the HTTPS proxies on the managers. `metalswarm.compose.proxy` has the proxies themselves."""
