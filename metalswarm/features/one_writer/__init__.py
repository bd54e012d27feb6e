"""A wrapper of runc on each member of a cluster, so that a bound volume never has two containers of one task slot."""
