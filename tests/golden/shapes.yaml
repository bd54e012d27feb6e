# Compose files in the shapes that teams have, with what the preview says to them.
# The cluster has the manager n1 and the worker n2 with the label tier: web. `secret` is in no plan.
# Files that would need Docker Compose have `compose: false` here. tests/unit/compose/test_differences.py runs it.
a reverse proxy with certificates:
  file: |
    version: "3.8"
    services:
      traefik:
        image: traefik:v3.1
        command:
          - --providers.swarm.endpoint=unix:///var/run/docker.sock
          - --entrypoints.https.address=:443
        ports:
          - {target: 80, published: 80, mode: host}
          - {target: 443, published: 443, mode: host}
        volumes:
          - /var/run/docker.sock:/var/run/docker.sock:ro
          - certificates:/certificates
        networks: [public]
        deploy:
          placement: {constraints: [node.role == manager]}
          labels:
            - traefik.http.middlewares.auth.basicauth.users=ops:secret
    networks:
      public: {name: public, attachable: true}
    volumes:
      certificates:

an application behind the proxy of another stack:
  file: |
    services:
      web:
        image: registry.example.net/shop/web:2.1
        networks: [public, default]
        deploy:
          replicas: 4
          labels: {traefik.enable: "true", traefik.http.routers.shop.rule: "Host(`shop.example.net`)"}
          update_config: {order: start-first, failure_action: rollback}
      worker: {image: "registry.example.net/shop/web:2.1", command: worker}
    networks:
      public: {external: true}

a blog from the manual of docker compose:
  file: |
    services:
      db:
        image: mysql:8
        restart: always
        environment: {MYSQL_ROOT_PASSWORD: secret}
        volumes: [db_data:/var/lib/mysql]
      wordpress:
        depends_on: [db]
        image: wordpress:latest
        ports: ["8000:80"]
        restart: always
        environment: [WORDPRESS_DB_HOST=db, WORDPRESS_DB_PASSWORD=secret]
    volumes: {db_data: {}}
  notes: ["a: Swarm ignores restart (db, wordpress) and depends_on (wordpress)"]

a database that listens on one address:
  stack: {compose: false}
  file: |
    services:
      db: {image: "postgres:16", ports: ["127.0.0.1:5432:5432"], tmpfs: [/tmp], shm_size: 1g}
  refused:
    - "a.yml: line 2: services.db.ports has an address, which would be open on all addresses of each host with `compose: false`; allowed: no such port, or one without an address, or a stack without that key"
    - "a.yml: line 2: has services.db.tmpfs, which would have no effect with `compose: false`; allowed: a service without it, or a stack without that key"
    - "a.yml: line 2: has services.db.shm_size, which would have no effect with `compose: false`; allowed: a service without it, or a stack without that key"

fixed addresses of containers:
  stack: {compose: false}
  file: |
    services:
      dns:
        image: coredns/coredns
        ports: ["53:53/udp", "53:53/tcp"]
        networks: {lan: {ipv4_address: 172.31.8.10}}
    networks: {lan: {ipam: {config: [{subnet: 172.31.8.0/24}]}}}
  refused:
    - "a.yml: line 5: has services.dns.networks.lan.ipv4_address, which would have no effect with `compose: false`; allowed: a service without it, or a stack without that key"

agents on each host:
  file: |
    services:
      node-exporter:
        image: prom/node-exporter
        hostname: "{{.Node.Hostname}}"
        command: [--path.rootfs=/host]
        volumes: [{type: bind, source: /, target: /host, read_only: true, bind: {propagation: rslave}}]
        deploy: {mode: global, resources: {limits: {cpus: "0.1", memory: 64M}}}
      cadvisor:
        image: gcr.io/cadvisor/cadvisor
        volumes: ["/:/rootfs:ro", "/var/run:/var/run", "/sys:/sys:ro"]
        deploy: {mode: global}

a database cluster with a volume for each task:
  file: |
    services:
      etcd:
        image: quay.io/coreos/etcd:v3.5.15
        hostname: "etcd-{{.Task.Slot}}"
        volumes: [data:/data]
        deploy:
          replicas: 2
          endpoint_mode: dnsrr
          placement: {max_replicas_per_node: 1, preferences: [{spread: node.labels.rack}]}
    volumes: {data: {name: "etcd-{{.Task.Slot}}"}}
  notes:
  - "no backup of volume etcd-{{.Task.Slot}} of service a_etcd: it is not bound to a host (several replicas). If it needs none, add `a_etcd:/data` to `backup.volumes.exclude`"

anchors for what services share:
  file: |
    x-base: &base
      restart: unless-stopped
      logging: {driver: json-file, options: {max-size: 10m}}
      deploy: &deploy {restart_policy: {condition: any, delay: 5s}}
    services:
      api: {<<: *base, image: "api:3", ports: ["8080:8080"]}
      jobs: {<<: *base, image: "api:3", deploy: {<<: *deploy, replicas: 2}}
  notes: ["a: Swarm ignores restart (api, jobs)"]

a job that runs once:
  file: |
    services:
      migrate:
        image: api:3
        command: [migrate, --database, "postgres://api:secret@db/api"]
        deploy: {mode: replicated-job, restart_policy: {condition: on-failure, max_attempts: 3}}

a service that another one starts at times:
  file: |
    services:
      backup:
        image: backup:1
        deploy:
          replicas: 0
          restart_policy: {condition: none}
          labels: [swarm.cronjob.enable=true, "swarm.cronjob.schedule=0 3 * * *"]

data on a file server:
  file: |
    services: {files: {image: nextcloud, volumes: ["data:/var/www/html", {type: tmpfs, target: /tmp}], ports: [8082:80]}}
    volumes: {data: {driver_opts: {type: cifs, o: "username=ops,password=secret", device: //nas/data}}}
  notes:
  - "no backup of volume a_data of service a_files: it has mount options or another driver. If it needs none, add `a_data` to `backup.volumes.exclude`"

a service on one host by its name:
  file: |
    services:
      registry:
        image: registry:2
        ports: ["5000:5000"]
        volumes: [/srv/registry:/var/lib/registry]
        deploy: {placement: {constraints: ["node.hostname==n2"]}}

a template as config:
  file: |
    services: {web: {image: nginx, configs: [{source: site, target: /etc/nginx/nginx.conf, mode: 0440}]}}
    configs: {site: {file: page.html, template_driver: golang}}

hardened containers:
  stack: {compose: false}
  file: |
    services:
      web:
        image: nginx
        read_only: true
        cap_drop: [ALL]
        cap_add: [NET_BIND_SERVICE]
        security_opt: [no-new-privileges:true]
        sysctls: {net.core.somaxconn: 1024}
        ulimits: {nofile: {soft: 1024, hard: 2048}}
        init: true
  refused:
    - "a.yml: line 7: has services.web.security_opt, which would have no effect with `compose: false`; allowed: a service without it, or a stack without that key"

the network of the host:
  file: |
    services:
      assistant: {image: home-assistant, networks: [outside], deploy: {endpoint_mode: dnsrr}}
    networks: {outside: {external: true, name: host}}

a file for docker compose with its own network:
  stack: {compose: false}
  file: |
    services:
      app: {build: ./app, image: "shop/app:1", networks: [internal], container_name: app}
    networks: {internal: {driver: bridge}}
  refused:
    - "a.yml: line 3: networks.internal.driver = bridge: is a driver for networks of one host, and Swarm refuses its services; allowed: overlay, or no driver, or `compose: true` in the stack"

a file for docker compose that builds:
  stack: {compose: false}
  file: |
    services:
      app:
        build: {context: .}
        volumes:
          - .:/app
  refused:
    - "a.yml: line 2: services.app.image: is missing, and Swarm builds none; allowed: the name of an image that you have built and pushed, or given to the hosts: metalswarm image push"
    - "a.yml: line 4: services.app.volumes = .: exists only on this machine; allowed: `configs` or `secrets` for files, a volume for data, or an absolute path on the hosts; `compose: true` in the stack makes a config of a file"

a database with its first contents:
  stack: {compose: false}
  file: |
    services:
      db:
        image: postgres:16
        volumes:
          - data:/var/lib/postgresql/data
          - ./init.sql:/docker-entrypoint-initdb.d/init.sql:ro
    volumes: {data: }
  refused:
    - "a.yml: line 4: services.db.volumes = ./init.sql: exists only on this machine; allowed: `configs` or `secrets` for files, a volume for data, or an absolute path on the hosts; `compose: true` in the stack makes a config of a file"

metrics on the port of Consul:
  file: |
    services: {statsd: {image: statsd, ports: ["8125:8125/udp", "8600:8126"]}}
  refused:
    - "a.yml: line 1: services.statsd.ports = 8600: is in use by Consul DNS; allowed: a free port"

a label that was set by hand:
  file: |
    services:
      db: {image: "mongo:7", deploy: {placement: {constraints: ["node.labels.mongo.replica == 1"]}}}
  refused:
    - "a.yml: line 2: services.db.deploy.placement.constraints = node.labels.mongo.replica == 1: matches no host, because no host of the cluster has the label; allowed: `labels: {mongo.replica: \"1\"}` in a pool or for a host"

graphics cards:
  file: |
    services:
      model:
        image: llm:1
        deploy:
          resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: gpu, value: 1}}]}}
          placement: {constraints: [node.platform.arch == x86_64, node.labels.tier == web]}

secrets as files and by name:
  file: |
    services:
      api:
        image: api:3
        environment: {DB_PASSWORD_FILE: /run/secrets/db}
        secrets: [db, {source: tls, target: /etc/tls.key, uid: "101", mode: 0400}]
    secrets: {db: {file: key.txt}, tls: {external: true, name: tls-2026}}
  notes: ["a: secret tls-2026 is external, so it must exist in the swarm"]

a mail server with many ports:
  stack: {compose: false}
  file: |
    services:
      mail:
        image: mailserver
        hostname: mail.example.net
        ports: ["25:25", "465:465", "587:587", "993:993", "30000-30009:30000-30009"]
        stop_grace_period: 1m
        extra_hosts: ["relay:10.0.0.9"]
        dns: [9.9.9.9]

several networks with names of their own:
  file: |
    services:
      Web_App: {image: web, networks: {Front: {aliases: [www]}, back: }}
      db: {image: db, networks: [back]}
    networks:
      Front: {driver: overlay, driver_opts: {encrypted: ""}}
      back: {internal: true, name: backend}

a proxy on all hosts without a gap:
  file: |
    services:
      edge:
        image: haproxy
        ports: [{target: 80, published: 8088, mode: host}]
        deploy: {mode: global, update_config: {order: start-first}}
  refused:
    - "a.yml: line 5: services.edge.deploy.update_config.order = start-first: needs a host where the new task can start first, and none is free, because port 8088 is in host mode; allowed: stop-first"
