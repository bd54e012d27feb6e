site_name: Metalswarm
site_dir: build/manual
strict: true
theme:
  name: material
  font: false # fonts would be loaded from another site, and so would the statistics of a `repo_url`
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey}
extra_css: [manual.css]
plugins: [search]
markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
  # A quote that begins with [!WARNING] becomes an admonition. Unlike `!!! warning`, it is readable on a forge.
  - pymdownx.quotes: {callouts: true}
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - index.md
  - Start:
      - tutorial.md
      - rented-servers.md
      - concepts.md
      - demo.md
      - operations/project.md
      - settings.md
  - Applications:
      - applications/deploy-service.md
      - applications/build.md
      - applications/releases.md
      - applications/health-checks.md
      - applications/scheduled-jobs.md
      - applications/logs.md
      - applications/compose.md
      - applications/push-images.md
      - applications/https.md
      - applications/routes.md
      - applications/floating-address.md
      - applications/consul.md
      - applications/portainer.md
      - applications/stackengine.md
  - Data:
      - data/volumes.md
      - data/postgres.md
      - data/replicas.md
      - data/move-database.md
      - data/volume-backups.md
      - data/repositories.md
      - data/back-up-volume.md
      - data/copies.md
  - Servers:
      - servers/requirements.md
      - servers/adopt-swarm.md
      - servers/hosts.md
      - servers/patch-pool.md
      - servers/upgrade-docker.md
      - servers/docker-networks.md
      - servers/run-commands.md
      - servers/tune-pool.md
      - servers/delete-cluster.md
      - servers/updates.md
      - servers/refused-changes.md
  - Bare metal:
      - bare-metal/installation.md
      - bare-metal/boot-network.md
      - bare-metal/over-ssh.md
      - bare-metal/virtual-media.md
      - bare-metal/systems.md
      - bare-metal/disks.md
      - bare-metal/network.md
      - bare-metal/reinstall.md
      - bare-metal/boot-process.md
      - bare-metal/boot-server.md
      - bare-metal/hardware.md
      - bare-metal/bmc-jump-host.md
      - bare-metal/quirks.md
  - Operations:
      - operations/daily.md
      - operations/environments.md
      - operations/pulumi-commands.md
      - operations/notifications.md
      - operations/alerts.md
      - operations/pull-requests.md
      - operations/programs.md
      - operations/own-resources.md
      - operations/leave.md
  - Failures:
      - failures/recovery.md
      - failures/downtime.md
      - failures/lost-state.md
      - failures/replace-dead-host.md
      - failures/repair-server.md
      - failures/lost-cluster.md
  - Security:
      - security/credentials.md
      - security/closed-ports.md
      - security/firewall.md
      - security/private-network.md
      - security/ssh-keys.md
      - security/rotate-secrets.md
      - security/someone-left.md
  - Reference:
      - reference/inventory.md
      - reference/stack-file.md
      - reference/commands.md
      - reference/environment.md
      - reference/metrics.md
      - reference/bmc-quirks.md
      - reference/glossary.md
      - reference/compatibility.md
  - Development:
      - architecture.md
      - development/extending.md
      - development/tests.md
      - development/simulator.md
      - development/lab.md
      - development/faults.md
      - development/manual.md
      - development/releases.md
      - benchmarks.md
