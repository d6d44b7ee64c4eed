# A node:           NODE_DIR=$PWD/site/nodes/device-1 docker compose -f deploy/compose.yaml up -d node
# A whole cluster:  docker compose -f deploy/compose.yaml run --rm cluster init /data/lab
#                   docker compose -f deploy/compose.yaml up -d cluster
# NODE_DIR must be absolute, because Compose resolves a relative path against the folder of this file.
# A second node on the same machine needs its own project name and health port:
#                   COMPOSE_PROJECT_NAME=device-2 HEALTH_PORT=9465 NODE_DIR=… docker compose …
name: ${COMPOSE_PROJECT_NAME:-isochron}

x-isochron: &isochron
  image: isochron
  build:
    context: ..
    dockerfile: deploy/Containerfile
  restart: always
  # The image's health check reads the port from this variable.
  environment:
    HEALTH_PORT: ${HEALTH_PORT:-9464}
  # An init process reaps zombie processes.
  init: true
  # UDP beacons and a validator's NATS ports need the host network.
  network_mode: host
  stop_grace_period: 40s
  # Docker's default driver never rotates its logs.
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

services:
  node:
    <<: *isochron
    profiles: [node]
    command: [node, /data, --health-port, "${HEALTH_PORT:-9464}"]
    volumes:
      - ${NODE_DIR:-./node}:/data

  cluster:
    <<: *isochron
    profiles: [cluster]
    command: [up, /data/lab, --health-port, "${HEALTH_PORT:-9464}"]
    volumes:
      - cluster:/data

volumes:
  cluster:
