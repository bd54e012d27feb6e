# Lines of a preview for each edit of these Docker stacks. In an edit, null removes a key.
stacks:
  shop:
    services:
      web:
        image: shop:1.4
        ports: ["80:8080"]
        networks: [front]
        environment: {LEVEL: info, SITE: shop.example.net}
        secrets: [key]
        configs: [{source: page, target: /srv/index.html}]
        volumes: ["media:/srv/media"]
        deploy: {replicas: 3, labels: {team: a}}
      db: {image: "postgres:16", networks: [front], volumes: ["data:/var/lib/postgresql/data"]}
    networks:
      front: {driver: overlay, ipam: {config: [{subnet: 172.31.8.0/24}]}}
    volumes:
      media: {driver_opts: {type: nfs, o: addr=10.77.9.1, device: ":/media"}}
      data: {}
    secrets: {key: {file: key.txt}}
    configs: {page: {file: page.html}}
  monitoring:
    services:
      agent: {image: "agent:1", deploy: {mode: global}, networks: [shop]}
    networks: {shop: {external: true, name: shop_front}}

edits:
  nothing:
    edit: {}
    lines: []

  a new image:
    edit: {shop: {services: {web: {image: "shop:1.5"}}}}
    lines:
    - tasks of service shop_web are replaced, 1 at a time (image shop:1.4 to shop:1.5)

  a new image for a service with one task:
    edit: {shop: {services: {db: {image: "postgres:17"}}}}
    lines:
    - service shop_db stops, then starts again (image postgres:16 to postgres:17)

  a new image for a service with one task that starts first:
    edit: {shop: {services: {db: {image: "postgres:17", deploy: {update_config: {order: start-first}}}}}}
    lines:
    - service shop_db stops, then starts again (image postgres:16 to postgres:17)
    - "shop: db is updated stop-first, not start-first, so that two containers never write its data at once"

  a new image for a service with one task and no volume that starts first:
    edit: {shop: {services: {db: {image: "postgres:17", volumes: null, deploy: {update_config: {order: start-first}}}}}}
    lines:
    - volume shop_data is no longer used; the hosts keep its data
    - tasks of service shop_db are replaced, 1 at a time (deploy.rollback_config, deploy.update_config, deploy.update_config.order, image postgres:16 to postgres:17, volumes)

  all tasks at once:
    edit: {shop: {services: {web: {image: "shop:1.5", deploy: {update_config: {parallelism: 0}}}}}}
    lines:
    - service shop_web stops, then starts again (deploy.update_config.parallelism, image shop:1.4 to shop:1.5)

  a value of the environment:
    edit: {shop: {services: {web: {environment: {LEVEL: debug, NEW: hidden}}}}}
    lines:
    - tasks of service shop_web are replaced, 1 at a time (environment.LEVEL, environment.NEW)

  a new secret and config:
    edit: {shop: {services: {web: {secrets: [key, token]}}, secrets: {token: {file: key.txt}}}}
    lines:
    - tasks of service shop_web are replaced, 1 at a time (secret token)

  more tasks:
    edit: {shop: {services: {web: {deploy: {replicas: 4}}}}}
    lines:
    - service shop_web is scaled from 3 to 4

  no tasks:
    edit: {shop: {services: {web: {deploy: {replicas: 0}}}}}
    lines:
    - "service shop_web stops: scaled to 0 replicas"

  labels of the service:
    edit: {shop: {services: {web: {deploy: {labels: {team: b}}}}}}
    lines:
    - service shop_web is updated without a restart (deploy.labels)

  other hosts:
    edit: {shop: {services: {web: {deploy: {placement: {constraints: [node.role == worker]}}}}}}
    lines:
    - tasks of service shop_web move if their host does not match the new constraints (deploy.placement.constraints)

  another mode:
    edit: {shop: {services: {web: {deploy: {mode: global, replicas: null}}}}}
    lines:
    - service shop_web stops, then starts again (deploy.mode, deploy.replicas)

  another subnet of a network that two stacks use:
    edit: {shop: {networks: {front: {ipam: {config: [{subnet: 172.31.9.0/24}]}}}}}
    lines:
    - network shop_front is replaced (subnet)
    - service monitoring_agent stops, then starts again (network shop_front)
    - service shop_db stops, then starts again (network shop_front)
    - service shop_web stops, then starts again (network shop_front)

  labels of a network:
    edit: {shop: {networks: {front: {labels: {a: b}}}}}
    lines:
    - stack shop is deployed again, which undoes changes by hand, because its files have changed

  another server of a volume:
    edit: {shop: {volumes: {media: {driver_opts: {o: addr=10.77.9.2}}}}}
    lines:
    - volume shop_media keeps its old options on hosts that have it, until you remove it there
    - stack shop is deployed again, which undoes changes by hand, because its files have changed

  a removed service:
    edit: {shop: {services: {db: null}, volumes: {data: null}}}
    lines:
    - service shop_db is removed
    - volume shop_data is no longer used; the hosts keep its data

  a removed and a new stack:
    edit:
      shop: null
      monitoring: {networks: {shop: {external: null}}}
      blog: {services: {web: {image: "ghost:5"}, db: {image: "mysql:8"}}}
    lines:
    - services shop_db, shop_web are removed
    - secret shop_key is removed
    - config shop_page is removed
    - volumes shop_data, shop_media are no longer used; the hosts keep their data
    - network shop_front is replaced (stack, subnet)
    - service monitoring_agent stops, then starts again (network shop_front)
    - services blog_db, blog_web start

  a renamed service:
    edit: {monitoring: {services: {agent: null, exporter: {image: "agent:1", restart: always}}}}
    lines:
    - service monitoring_agent is removed
    - service monitoring_exporter starts
    - "monitoring: Swarm ignores restart (exporter)"
