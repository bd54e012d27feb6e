"""The feature `floating`: an address that keepalived keeps on a working host of a cluster."""
