# yaml-language-server: $schema=schema/stack.json
# One emulated server with UEFI, installed over the network: `make demo-metal`.
config:
  metalswarm:fleet:
    inventory: [inventory/metal.yaml]
    boot: {host: here, interface: ms-metal, dhcp: full, subnet: 10.79.0.0/24}
    systems:
      ours:
        image: http://10.79.0.1:8080/images/debian-13.qcow2
        digests: http://10.79.0.1:8080/images/debian-13.qcow2.sha256
    pools:
      web:
        purpose: ready
        hosts: [n1]
        generation: 1
        system: ours
        boot_mode: uefi
        disk: {size: {at_least: 1GB}}
        on_destroy: off
encryptionsalt: v1:LQtGYzDwans=:v1:rLOadmiBzOoGEbIw:IpovVwEKtAQ2pnfWHyowzJ2KWFae7w==
