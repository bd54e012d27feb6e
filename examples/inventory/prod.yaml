# yaml-language-server: $schema=../schema/inventory.json
defaults:
  ssh: {user: ops, jump: bastion}
  bmc: {protocol: ipmi, credentials: dell}
racks:
  r3: {bmc: {protocol: redfish, credentials: hpe}}
jumps:
  bastion: {address: bastion.example.net, user: ops, host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBYWDaj73lhUnC/S10CIBX0xbcPUJ04nxiSPfw2JH+xg"}
hosts:
  r1-01: {address: 10.77.1.11, bmc: 10.9.1.11, rack: r1, serial: 7XK2PQ1, protected: true}
  r1-02: {address: 10.77.1.12, bmc: 10.9.1.12, rack: r1, serial: 7XK2PQ2}
  r1-03: {address: 10.77.1.13, bmc: 10.9.1.13, rack: r1, serial: 7XK2PQ3}
  r2-01: {address: 10.77.2.11, bmc: 10.9.2.11, rack: r2, serial: 7XK2PQ4, protected: true}
  r2-02: {address: 10.77.2.12, bmc: 10.9.2.12, rack: r2, serial: 7XK2PQ5, hold: "RMA 4711, back in March"}
  r3-01: {address: 10.77.3.11, bmc: 10.9.3.11, rack: r3, serial: CZJ1230KLM, macs: ["94:40:c9:00:03:11"], protected: true}
  r3-02: {address: 10.77.3.12, bmc: 10.9.3.12, rack: r3, serial: CZJ1230KLN, macs: ["94:40:c9:00:03:12"]}
  r3-03: {address: 10.77.3.13, bmc: 10.9.3.13, rack: r3, serial: CZJ1230KLP} # in no pool: never touched
  vm-01: {address: 10.77.9.21, bmc: none}
