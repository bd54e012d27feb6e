# yaml-language-server: $schema=../.venv/share/metalswarm/inventory.json
# Written by `metalswarm init`. .venv/share/metalswarm/docs/settings.md explains every key.
# For BMCs with Redfish, set `protocol: redfish`.
defaults:
  ssh: {user: root, key: default}
  bmc: {protocol: ipmi, credentials: default}
hosts:
  n1: {address: 10.76.2.11, bmc: none}
