# Three NATS servers for applications with durable actors (docs/nats.md). Add your own services to this project,
# and connect them to nats://nats:4222. It needs Docker Compose 2.23.1 or later.
name: nats

x-server: &server
  image: nats:2.15
  restart: always
  configs: [nats.conf]
  networks:
    default:
      aliases: [nats]
  # This signal starts lame duck mode, in which the server hands over its streams before it exits.
  stop_signal: SIGUSR2
  stop_grace_period: 60s
  # Docker's default driver never rotates its logs.
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

services:
  n1:
    <<: *server
    command: [--config, /nats.conf, --name, n1]
    volumes: ["n1:/data"]
  n2:
    <<: *server
    command: [--config, /nats.conf, --name, n2]
    volumes: ["n2:/data"]
  n3:
    <<: *server
    command: [--config, /nats.conf, --name, n3]
    volumes: ["n3:/data"]

configs:
  nats.conf:
    content: |
      http_port: 8222
      lame_duck_duration: 30s
      jetstream { store_dir: /data, sync_interval: always }
      cluster { name: nats, port: 6222, routes: ["nats://n1:6222", "nats://n2:6222", "nats://n3:6222"] }

volumes:
  n1:
  n2:
  n3:
