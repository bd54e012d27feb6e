# PostgreSQL with a copy on each of three hosts. Include this file, and connect to db:5432.
# Its Docker stack needs `build: true`, `consul: [postgres]` and the secret DB_PASSWORD.
x-database: &database
  build: .
  environment: &environment
    PGUSER: ${DB_USER:-postgres}
    PGDATABASE: ${DB_NAME:-postgres}
    PGPASSWORD: ${DB_PASSWORD:?}

x-hosts: &hosts
  mode: global
  endpoint_mode: dnsrr
  placement: {constraints: ["${DB_HOSTS:-node.role == manager}"]}

services:
  # Patroni runs PostgreSQL, and elects the primary through Consul.
  postgres:
    <<: *database
    command: [database, start]
    environment:
      <<: *environment
      PATRONI_NAME: "{{.Node.Hostname}}"
      CONSUL_KEY_PREFIX: # comes with `consul: [postgres]`
    volumes: [postgres:/var/lib/postgresql/data]
    # A new replica has a day to copy the data. A working one restarts after a minute without streaming.
    healthcheck: {test: [CMD, database, check], interval: 5s, timeout: 10s, retries: 12, start_period: 24h}
    stop_grace_period: 2m
    deploy:
      <<: *hosts
      labels: {metalswarm.min-replicas: "2"}

  # HAProxy sends each connection to the primary.
  db:
    build: .
    command: [haproxy, -W, -db, -f, /etc/database/haproxy.cfg]
    depends_on: [postgres]
    tmpfs: [/var/lib/postgresql/data] # in place of the image's anonymous volume
    healthcheck: {test: [CMD, database, check-proxy], interval: 20s, start_interval: 2s, start_period: 24h}
    deploy:
      <<: *hosts
      update_config: {order: start-first}

  # Volume backups save the dumps of this job. They do not save the volumes of a global service.
  postgres-dump:
    <<: *database
    command: [database, dump]
    volumes: [postgres-dump:/var/lib/postgresql/data]
    deploy:
      endpoint_mode: dnsrr
      labels: {metalswarm.schedule: "${DB_DUMP_SCHEDULE:-45 * * * *}"}

volumes:
  postgres:
  postgres-dump:
