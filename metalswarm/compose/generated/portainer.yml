# Portainer: an agent on each node, and a server that keeps its data on one host.
# Services, volume and network have the names of Portainer's own file, so that an existing stack is adopted.
version: "3.8"

services:
  agent:
    image: ${REGISTRY}portainer/agent:${VERSION}
    environment:
      AGENT_CLUSTER_ADDR: tasks.agent
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - ${DATA_ROOT}/volumes:/var/lib/docker/volumes
    networks: [agent_network]
    deploy:
      mode: global
      placement:
        constraints: [node.platform.os == linux]

  portainer:
    image: ${REGISTRY}portainer/${EDITION}:${VERSION}
    command: [--admin-password-file, /run/secrets/admin_password]
    ports:
      - {target: 9443, published: 9443, mode: host}
    volumes:
      - portainer_data:/data
    networks: [agent_network]
    secrets: [admin_password]
    deploy:
      replicas: 1
      placement:
        constraints: ["node.labels.metalswarm.host == ${HOST}"]

networks:
  agent_network:
    driver: overlay

volumes:
  portainer_data:

secrets:
  admin_password:
    file: ./admin_password
