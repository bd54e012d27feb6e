include: [../postgres/compose.yaml]

services:
  web:
    image: postgres:17-trixie # the stand-in has Python and psycopg2
    entrypoint: [python3, /gateway.py]
    depends_on: {db: {condition: service_healthy}}
    volumes: ["./gateway.py:/gateway.py:ro"]
    tmpfs: [/var/lib/postgresql/data]
    environment: {PGHOST: db, PGUSER: app, PGDATABASE: shop, PGPASSWORD: "${DB_APP_PASSWORD}"}
    ports: [{target: 8080, published: 8080, mode: host}]
    deploy: {mode: global, endpoint_mode: dnsrr, update_config: {delay: 0s, monitor: 1s}}
