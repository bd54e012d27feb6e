scope: postgres
# Without `consistent`, a Consul server that has just restarted may answer with old data.
consul: {checks: [], consistency: consistent}
restapi: {listen: "0.0.0.0:8008"}

bootstrap:
  initdb: [{encoding: UTF8}, data-checksums, {set: database.unfinished=on}] # see `is_unfinished` in database.sh
  post_bootstrap: database create
  # Read only for a new database. Change it later with `database ctl edit-config`.
  dcs:
    ttl: 20
    loop_wait: 2
    retry_timeout: 9
    # A commit waits for one replica, also if none is left. See also `require_second_copy` in database.sh.
    synchronous_mode: quorum
    synchronous_mode_strict: true
    # Without Consul, the primary goes on while it reaches all replicas.
    failsafe_mode: true
    postgresql:
      use_pg_rewind: true
      parameters: {max_slot_wal_keep_size: 10GB}

postgresql:
  listen: "0.0.0.0:5432"
  data_dir: /var/lib/postgresql/data/patroni
  pgpass: /tmp/pgpass
  use_unix_socket: true
  basebackup: {checkpoint: fast}
  # A former primary that cannot be rewound has only commits that no client has seen succeed.
  remove_data_directory_on_rewind_failure: true
  parameters:
    unix_socket_directories: /tmp
    # A statement ends with its client, instead of keeping its locks.
    client_connection_check_interval: 5s
    # The TCP timeouts in compose.yaml count from a replica's last message.
    wal_receiver_status_interval: 2s
  pg_hba:
    - local all all trust
    - local replication all trust
    - host all all all scram-sha-256
    - host replication all all scram-sha-256
