# yaml-language-server: $schema=../schema/inventory.json
# Written by `metalswarm adopt` from a running swarm that was created by hand.
# To do: hosts.n5: correct its SSH access and BMC, then remove hold
# To do: bmc of n1, n2, n3, n4, n5: replace `none`, so that Metalswarm can switch power and reinstall
defaults:
  ssh: {user: ops, key: default, port: 2222}
hosts:
  n1: {address: 10.0.0.1, bmc: none, serial: S1, macs: ["52:54:00:00:00:01"], host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"}
  n2: {address: 10.0.0.2, bmc: none, serial: S2, macs: ["52:54:00:00:00:02"], host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"}
  n3: {address: 10.0.0.3, bmc: none, serial: S3, macs: ["52:54:00:00:00:03"], host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"}
  n4: {address: 10.0.0.4, bmc: none, serial: S4, macs: ["52:54:00:00:00:04"], host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEwHZ9Ap+5lKtX0eb3rVvbFoYv0Rld3r8Wq3Ws0fYQ0e"}
  n5: {address: 10.0.0.5, bmc: none, hold: "unreachable during metalswarm adopt"}
