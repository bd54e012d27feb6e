"""Host features: what the configuration sets on a host. Each is a package here that follows `contract.py`."""

NAMES = (
    "ssh_keys",
    "timezone",
    "firewall",
    "backups",
    "floating",
    "watchdog",
    "network",
    "upgrade",
    "bios",
    "reboot",
    "tuning",
    "images",
)
"""The packages of all features, in the order in which a host gets them."""
