# Edits of three managers (n1 to n3), a worker (n4) and a spare (n5), each with the summary of its preview. `before` was applied already.
a blank spare joins:
  edit: &join {pools: {web: {hosts: [n4, n5]}, spare: {hosts: []}}}
  blank: [n5]
  lines:
  - "n5: WILL BE INSTALLED, the disks are erased, unless a system of this stack is already running"
  - "blue: n5 joins as worker"
  - "n5: Docker Engine is installed"
  - "n5 is switched on"
  - "4 other hosts are not touched"

a spare with unknown disks joins:
  edit: *join
  lines:
  - "n5: boots from disk so that its system can be identified; nothing is erased without `blank: true`"
  - "blue: n5 joins as worker"
  - "n5 is switched on"
  - "4 other hosts are not touched"

a spare that this stack may have installed before joins a higher generation:
  edit: {pools: {web: {hosts: [n4, n5]}, spare: {hosts: []}}, hosts: {n5: {generation: 2}}}
  lines:
  - "n5: WILL BE REINSTALLED if a lower generation of this stack is on the disk; other data is not erased without `blank: true`"
  - "blue: n5 joins as worker"
  - "n5: Docker Engine is installed"
  - "n5 is switched on"
  - "4 other hosts are not touched"

a host of this stack returns:
  edit: *join
  records: {n5: 1}
  lines:
  - "n5: not installed again, because generation 1 of this stack is there"
  - "blue: n5 joins as worker"
  - "n5 is switched on"
  - "4 other hosts are not touched"

a host of this stack returns with a higher generation:
  edit: {pools: {web: {hosts: [n4, n5]}, spare: {hosts: []}}, hosts: {n5: {generation: 2}}}
  records: {n5: 1}
  lines:
  - "n5: WILL BE REINSTALLED, all data is lost"
  - "blue: n5 joins as worker"
  - "n5: Docker Engine is installed"
  - "n5 is switched on"
  - "4 other hosts are not touched"

a spare that was installed joins:
  edit: *join
  installed: {n5: 1}
  lines:
  - "blue: n5 joins as worker"
  - "n5 is switched on"
  - "4 other hosts are not touched"

hosts get another time zone:
  edit: {settings: {timezone: UTC}, pools: {web: {settings: {timezone: Europe/Berlin}}}}
  lines:
  - "timezone becomes Europe/Berlin: n4"
  - "timezone becomes UTC: n1, n2, n3"
  - "1 other host is not touched"

a manager is reinstalled:
  edit: {hosts: {n3: {generation: 2}}}
  lines:
  - "n3: WILL BE REINSTALLED, all data is lost"
  - "blue: n3 is reinstalled and joins again (meanwhile 2 voters, 2 needed, none may fail)"
  - "4 other hosts are not touched"

workers and a manager are reinstalled:
  edit: {pools: {web: {hosts: [n2, n3, n4], generation: 2, max_unavailable: 2}, core: {hosts: [n1]}}, clusters: {blue: {managers: [n1, n2, n3], override: [tolerance]}}}
  lines:
  - "n2, n3, n4: WILL BE REINSTALLED, all data is lost"
  - "blue: 1. n2 is reinstalled and joins again (meanwhile 2 voters, 2 needed, none may fail)"
  - "blue: 2. n3 is reinstalled and joins again (meanwhile 2 voters, 2 needed, none may fail)"
  - "blue: n4 is reinstalled and joins again"
  - "the host is reinstalled; drained in turn: n2, then n3 + n4"
  - "2 other hosts are not touched"
  - "setting clusters.blue.override: none to tolerance"
  - "setting max_unavailable of n2, n3, n4: 1 to 2"
  - "setting pool of n2, n3: core to web"

an installation has failed:
  edit: {}
  unfinished: [n4]
  lines:
  - "n4: WILL BE INSTALLED again, unless the system from the last attempt answers now"
  - "blue: n4 joins as worker"
  - "4 other hosts are not touched"

an installation has failed, and a generation is taken back:
  before: {pools: {web: {generation: 2}}}
  edit: {pools: {web: {generation: 1, boot_mode: uefi}}}
  unfinished: [n4]
  lines:
  - "n4: the installation of generation 2 did not finish, and is not repeated with generation: 1"
  - "blue: n4 joins as worker"
  - "n4 is updated in place (boot_mode)"
  - "4 other hosts are not touched"

an installation by the boot service has failed, and its disk is corrected:
  before: {boot: {host: here, interface: eno2}, pools: {core: {system: debian-13}, web: {system: debian-13}, spare: {system: debian-13}}}
  edit: {pools: {web: {disk: {kind: hdd}, wipe: all, boot_mode: uefi}}}
  unfinished: [n4]
  lines:
  - "n4: WILL BE INSTALLED again with debian-13 on the only hdd disk, after all disks are erased; all data there is lost, unless the system from the last attempt answers now"
  - "blue: n4 joins as worker"
  - "n4 is updated in place (boot_mode)"
  - "4 other hosts are not touched"

an installation beside disks with other data:
  before: {boot: {host: here, interface: eno2}, pools: {core: {system: debian-13}, web: {system: debian-13}, spare: {system: debian-13}}}
  edit: {pools: {web: {disk: {kind: hdd}, generation: 2}}}
  lines:
  - "n4: WILL BE REINSTALLED with debian-13 on the only hdd disk; all data there is lost"
  - "n4: on the other disks, UUIDs and labels that clash with the new system are changed; their data stays"
  - "blue: n4 is reinstalled and joins again"
  - "4 other hosts are not touched"

a generation that the hosts have already:
  edit: {pools: {core: {generation: 2}}}
  installed: {n1: 2, n2: 2, n3: 2}
  lines:
  - "n1, n2, n3: not reinstalled by generation: 2, because generation 2 is installed; use 3 to reinstall"

a lower generation:
  edit: {pools: {web: {generation: 0}}}
  lines:
  - "n4: not reinstalled by generation: 0, because generation 1 is installed; use 2 to reinstall"

a worker becomes a spare, and its pool requires a reinstall:
  before: {pools: {web: {on_leave: reinstall}}}
  edit: {pools: {web: {hosts: []}, spare: {hosts: [n4, n5]}}}
  lines:
  - "n4: WILL BE REINSTALLED, all data is lost"
  - "blue: n4 leaves"
  - "n4: Docker Engine is stopped before the reinstall"
  - "n4 is switched off"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s): n1, n3"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s); rclone serves a backup repository on port 8477; backups are deleted after 30 days; the repository gets any earlier backups that other hosts keep: n2"
  - "1 other host is not touched"
  - "setting clusters.blue.backup.volumes.to: n1, n4 to n1, n2"

another server takes a name:
  before: {pools: {web: {boot_mode: uefi}}}
  edit: {hosts: {n4: {generation: 2}}}
  replaced: [n4]
  lines:
  - "n4: WILL BE REINSTALLED if a lower generation of this stack is on the disk; other data is not erased without `blank: true`"
  - "n4: replaced; the old server is switched off, if its BMC answers"
  - "blue: n4 is reinstalled and joins again"
  - "4 other hosts are not touched"

no reboot is wanted any more:
  before: {pools: {web: {reboot: k1}}}
  edit: {pools: {web: {reboot: null}}}
  lines:
  - "n4 is updated in place (reboot)"
  - "4 other hosts are not touched"

the boot service goes:
  before: {boot: {host: here, interface: eno2}, pools: {core: {system: debian-13}, web: {system: debian-13}, spare: {system: debian-13}}}
  edit: {boot: null, pools: {core: {system: null}, web: {system: null}, spare: {system: null}}}
  lines:
  - "the boot service is removed from this workstation (eno2)"

a new engine:
  edit: {docker: {version: 26.*, daemon: {mtu: 1400}}}
  lines:
  - "Docker Engine restarts (version: 20.10.24* to 26.*; daemon.json: mtu); drained in turn: n1, then n2 + n4, then n3"
  - "1 other host is not touched"

a version that the installed engines have:
  edit: {docker: {version: "*"}}
  lines:
  - "n1, n2, n3, n4 are updated in place (version)"
  - "1 other host is not touched"

a reboot and other labels:
  edit: {pools: {web: {reboot: k2, labels: {tier: web}}}}
  lines:
  - "the host reboots (k2); drained first: n4"
  - "n4 is updated in place (labels; services may move)"
  - "4 other hosts are not touched"

a reboot and another Consul:
  edit: {consul: {version: 1.16.0}, pools: {web: {reboot: k2}}}
  lines:
  - "the host reboots (k2); drained first: n4"
  - "the Consul agent restarts (1.15.4 to 1.16.0); drained in turn: n1, then n2 + n4, then n3"
  - "1 other host is not touched"

a worker becomes a spare:
  edit: {pools: {web: {hosts: []}, spare: {hosts: [n5, n4]}}}
  lines:
  - "blue: n4 leaves"
  - "n4: Docker Engine is stopped, its data stays"
  - "n4 is switched off"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s): n1, n3"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s); rclone serves a backup repository on port 8477; backups are deleted after 30 days; the repository gets any earlier backups that other hosts keep: n2"
  - "1 other host is not touched"
  - "setting clusters.blue.backup.volumes.to: n1, n4 to n1, n2"

a host leaves the stack:
  edit: {pools: {spare: {hosts: []}}}
  lines:
  - "n5 leaves this stack without a change of power"
  - "4 other hosts are not touched"

a label:
  edit: {pools: {web: {labels: {tier: web}}}}
  lines:
  - "n4 is updated in place (labels; services may move)"
  - "4 other hosts are not touched"

no container manager:
  edit: {clusters: {blue: {manager: null}}}
  lines:
  - "blue: n1, n2, n3 no longer run the container manager"
  - "n1, n2, n3, n4: the container manager is removed"
  - "the closed ports follow the new settings of the cluster: n1, n2, n3, n4"
  - "1 other host is not touched"

new hooks:
  edit: &hooks
    hooks: {test: {after: ready, run: stress-ng, drain: true}}
    pools:
      web:
        hooks:
          agent: {after: join, run: install, update: restart, delete: remove}
          balancer: {before: leave, run: deregister, here: true}
  lines:
  - "hook test runs after ready; drained in turn: n1, then n2 + n4, then n3"
  - "hook agent runs after join: n4"
  - "hook balancer is added: n4"
  - "1 other host is not touched"

a hook changes:
  before: *hooks
  edit: {pools: {web: {hooks: {agent: {run: install more}, balancer: {run: other}}}}}
  lines:
  - "hook agent runs after join: n4"
  - "hook balancer is updated: n4"
  - "4 other hosts are not touched"

a last command changes:
  before: *hooks
  edit: {hooks: {test: {deadline: 1h}}, pools: {web: {hooks: {agent: {delete: purge}, balancer: {run: other}}}}}
  lines:
  - "hook agent is updated: n4"
  - "hook balancer is updated: n4"
  - "hook test is updated: n1, n2, n3, n4"
  - "1 other host is not touched"

hooks go:
  before: *hooks
  edit: {hooks: null, pools: {web: {hooks: null}}}
  lines:
  - "hook agent runs its delete command: n4"
  - "hook balancer is removed: n4"
  - "hook test is removed: n1, n2, n3, n4"
  - "1 other host is not touched"

a host with hooks becomes a spare:
  before: *hooks
  edit: {pools: {web: {hosts: []}, spare: {hosts: [n5, n4]}}}
  lines:
  - "blue: n4 leaves"
  - "n4: Docker Engine is stopped, its data stays"
  - "n4 is switched off"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s): n1, n3"
  - "volumes are backed up to n1, n2 (hourly; containers pause for up to 5 s); rclone serves a backup repository on port 8477; backups are deleted after 30 days; the repository gets any earlier backups that other hosts keep: n2"
  - "hook agent runs before leave: n4 (skipped if a host is unreachable)"
  - "hook balancer runs on this machine before leave: n4"
  - "1 other host is not touched"
  - "setting clusters.blue.backup.volumes.to: n1, n4 to n1, n2"

a host with hooks is reinstalled:
  before: *hooks
  edit: {pools: {web: {generation: 2}}}
  lines:
  - "n4: WILL BE REINSTALLED, all data is lost"
  - "blue: n4 is reinstalled and joins again"
  - "hook agent runs after join: n4"
  - "hook agent runs before leave: n4 (skipped if a host is unreachable)"
  - "hook balancer runs on this machine before leave: n4"
  - "hook test runs after ready: n4"
  - "4 other hosts are not touched"

nothing:
  edit: {}
  lines: []

settings that change no resource:
  edit: {limits: {destroy: refuse}, deadlines: {boot: 20m}, clusters: {blue: {backup: {keep: 3}, identity: {join: 2}}}}
  lines:
  - "the backups of the cluster's state get new keys, and the earlier ones can no longer be restored: n1, n2, n3"
  - "2 other hosts are not touched"
  - "setting clusters.blue.backup.keep: 10 to 3"
  - "setting clusters.blue.identity.join: 1 to 2"
  - "setting deadlines.boot: 900 to 1200"
  - "setting limits.destroy: allow to refuse"

a pool has another name:
  edit: {pools: {web: null, front: {cluster: blue, hosts: [n4], generation: 1}}}
  lines:
  - "setting pool of n4: web to front"

a promotion and another label:
  edit: {clusters: {blue: {managers: [n1, n2, n4]}}, pools: {web: {labels: {tier: web}}}}
  lines:
  - "blue: 1. n4 is promoted to manager (4 voters, 3 needed, 1 may fail)"
  - "blue: 2. n3 is demoted to worker (3 voters, 2 needed, 1 may fail)"
  - "blue: n4 now runs the container manager"
  - "blue: n3 no longer runs the container manager"
  - "volumes are backed up to n1, n3 (hourly; containers pause for up to 5 s): n1, n2"
  - "volumes are backed up to n1, n3 (hourly; containers pause for up to 5 s); rclone serves a backup repository on port 8477; backups are deleted after 30 days; the host no longer backs up the state of Swarm and Consul; the repository gets any earlier backups that other hosts keep: n3"
  - "volumes are backed up to n1, n3 (hourly; containers pause for up to 5 s); the state of Swarm and Consul gets encrypted backups; its backups are copied to the other repositories; its own is no longer used, and stays on the disk: n4"
  - "n4 is updated in place (labels; services may move)"
  - "1 other host is not touched"
  - "setting clusters.blue.backup.volumes.to: n1, n4 to n1, n3"

another requirement beside a reboot:
  edit: {pools: {web: {reboot: k2, ready: {cpus: 2}}}}
  lines:
  - "the host reboots (k2); drained first: n4"
  - "n4 is updated in place (required CPUs)"
  - "4 other hosts are not touched"

a boot service is added:
  edit: &boot {boot: {host: here, interface: eno2}, pools: {core: {system: debian-12}, web: {system: debian-12}, spare: {system: debian-12}}}
  lines:
  - "boot service: this workstation gets dnsmasq, and adds the boot loader to your DHCP server's answers on eno2, for known machines only"

another system, without and with a new generation:
  before: *boot
  edit: {pools: {core: {system: debian-13}, web: {system: debian-13, generation: 2, wipe: all}}}
  lines:
  - "n4: WILL BE REINSTALLED with debian-13 on the only disk, after all disks are erased; all data there is lost"
  - "blue: n4 is reinstalled and joins again"
  - "4 other hosts are not touched"
  - "n1, n2, n3: debian-12 stays; increase `generation` to install debian-13"
  - "the boot service is updated in place (images)"

a worker has a new address:
  before: {clusters: {blue: {swarm: {interface: null}}}}
  moved: [n4]
  edit: {}
  lines:
  - "Docker Engine restarts (certificate for its new address); drained first: n4"
  - "the Consul agent restarts (new address); drained first: n4"
  - "the worker leaves its swarm and joins again (address: 10.0.0.4 to 10.0.1.4); drained first: n4"
  - "the settings of the backups are updated: n1, n2, n3, n4"
  - "1 other host is not touched"

a worker has a new address, maybe on the interface that it advertises:
  moved: [n4]
  edit: {}
  lines:
  - "Docker Engine restarts (certificate for its new address); drained first: n4"
  - "the Consul agent restarts (new address); drained first: n4"
  - "the worker leaves its swarm and joins again (address: 10.0.0.4 to 10.0.1.4, unless eth0 keeps its own); drained first: n4"
  - "the settings of the backups are updated: n1, n2, n3, n4"
  - "1 other host is not touched"

a waived change of the interface:
  edit: {clusters: {blue: {override: [birth], swarm: {interface: eth1}}}}
  lines:
  - "the manager leaves its swarm and joins again, unless the quorum needs it (address: eth0 to eth1); drained in turn: n1, then n2, then n3"
  - "the worker leaves its swarm and joins again (address: eth0 to eth1); drained first: n4"
  - "the closed ports follow the new settings of the cluster: n1, n2, n3, n4"
  - "1 other host is not touched"
  - "setting clusters.blue.override: none to birth"
