"""The list of host features, whose keys are part of the settings."""

NAMES = (
    "ssh_keys",
    "timezone",
    "private_network",
    "firewall",
    "backups",
    "floating",
    "https",
    "closed_ports",
    "watchdog",
    "one_writer",
    "oom_protection",
    "schedules",
    "notify",
    "network",
    "upgrade",
    "bios",
    "reboot",
    "tuning",
    "images",
)
"""The packages of all features, in the order in which a host gets them."""
