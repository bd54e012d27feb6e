"""The feature `bios`: BIOS settings, through Redfish."""
