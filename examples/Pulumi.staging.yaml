# yaml-language-server: $schema=schema/stack.json
# Staging: three servers, each of them manager and worker. Create the stack and its secrets:
#   pulumi stack init staging
#   openssl rand -base64 32 | pulumi config set --secret metalswarm:seed # only once, keep a copy
#   pulumi config set --secret metalswarm:bmc-staging # asks for user:password
#   pulumi config set --secret metalswarm:ssh-default < ~/.ssh/id_ed25519 # or its .pub file, to use ssh-agent
config:
  metalswarm:fleet:
    include: defaults.yaml
    inventory: [inventory/staging.yaml]
    limits: {destroy: allow}
    ready: {cpus: 2, memory: 4GiB}
    clusters:
      staging:
        managers: [s1-01, s1-02, s1-03] # also Consul servers
        swarm: {address_pool: 172.30.0.0/16}
    pools:
      all: {cluster: staging, hosts: [s1-01, s1-02, s1-03], generation: 1, on_destroy: off}
