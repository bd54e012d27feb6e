# PostgreSQL with a copy on each of three hosts. Include this file, and connect to db:5432.
# Its Docker stack needs `build: true`, `consul: [postgres]` and the secrets DB_PASSWORD and DB_APP_PASSWORD.
x-database: &database
  build: .
  environment: &environment
    PGUSER: ${DB_USER:-postgres}
    PGDATABASE: ${DB_NAME:-postgres}
    PGPASSWORD: ${DB_PASSWORD:?}
    DB_APP_USER: ${DB_APP_USER:-app}

# A host without power or network closes no connection. These end each after 45 to 50 s, and with it its locks.
x-timeouts: &timeouts
  net.ipv4.tcp_keepalive_time: "10"
  net.ipv4.tcp_keepalive_intvl: "5"
  net.ipv4.tcp_keepalive_probes: "7"
  net.ipv4.tcp_retries2: "7"

x-hosts: &hosts
  mode: global
  endpoint_mode: dnsrr
  placement: {constraints: ["${DB_HOSTS:-node.role == manager}"]}

services:
  # Patroni runs PostgreSQL, and elects the primary through Consul. watch.py looks after both.
  postgres:
    <<: *database
    command: [database, start]
    environment:
      <<: *environment
      DB_APP_PASSWORD: ${DB_APP_PASSWORD:?}
      PATRONI_NAME: "{{.Node.Hostname}}"
      CONSUL_KEY_PREFIX: # comes with `consul: [postgres]`
    volumes: [postgres:/var/lib/postgresql/data]
    tmpfs: [/run/database] # for the health check, which must work with a full disk
    shm_size: 1g # for parallel queries
    sysctls: *timeouts
    # A new replica has a day to copy the data. The check also fails on a good replica whose primary is away,
    # so Swarm must not restart it. watch.py restarts the replicas that are at fault.
    healthcheck: {test: [CMD, database, check], interval: 5s, timeout: 10s, retries: 100000, start_period: 24h}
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
    sysctls: *timeouts
    healthcheck: {test: [CMD, database, check-proxy], interval: 5s, timeout: 20s, retries: 5, start_period: 24h}
    deploy:
      <<: *hosts
      update_config: {order: start-first}

  # Volume backups save the dumps of this job. They do not save the volumes of a global service.
  postgres-dump:
    <<: *database
    command: [database, dump]
    volumes: [postgres-dump:/var/lib/postgresql/data]
    sysctls: *timeouts
    deploy:
      endpoint_mode: dnsrr
      labels: {metalswarm.schedule: "${DB_DUMP_SCHEDULE:-45 * * * *}"}

volumes:
  postgres:
  postgres-dump:
