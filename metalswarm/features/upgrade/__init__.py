"""The feature `upgrade`: one upgrade of all packages for each new label."""
