"""The feature `ssh_keys`: the public keys that may log in as the SSH user."""
