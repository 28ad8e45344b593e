# Five nodes in three data centres, on one machine, for trials:
#
#   docker compose -f docs/deploy/compose.yaml build
#   docker compose -f docs/deploy/compose.yaml run --rm certs
#   docker compose -f docs/deploy/compose.yaml up --detach --wait n1 n2 n3
#   docker compose -f docs/deploy/compose.yaml exec n1 /vertebra cluster status
#
# Without the names, n4 and n5 start too. They join and wait for `cluster add n4` and `cluster add n5`.
# Clients reach n1 to n5 at https://localhost:8081 to 8085 with the certificate gateway.pem of the volume "certs",
# and a token of an application that was registered with `exec n1 /vertebra access app`
# (docs/guides/authentication.md).

name: vertebra

x-node: &node
  image: vertebra
  build: { context: ../.., dockerfile: docs/deploy/Dockerfile }
  restart: unless-stopped
  stop_grace_period: 15s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: { nofile: 65536 }
  mem_limit: 1280m # a little more than VERTEBRA_MEMORY, which is not a hard limit
  healthcheck: { test: [CMD, /vertebra, ready], interval: 5s, timeout: 10s, start_period: 2m }

x-settings: &settings
  VERTEBRA_DATA: /data
  VERTEBRA_CERTS: /certs
  VERTEBRA_MEMORY: 1GiB
  VERTEBRA_HTTP: 0.0.0.0:8080
  VERTEBRA_GRPC: 0.0.0.0:9090
  VERTEBRA_PEER: 0.0.0.0:7080
  VERTEBRA_GOSSIP: 0.0.0.0:7946
  VERTEBRA_JOIN: n1:7946,n2:7946,n3:7946

services:
  # Creates the certificates, once, before the nodes are started. It overwrites nothing.
  certs:
    image: vertebra
    profiles: [certs]
    command: [certs, dev, --out, /certs, --nodes, "n1,n2,n3,n4,n5"]
    volumes: ["certs:/certs"]

  n1:
    <<: *node
    environment: { <<: *settings, VERTEBRA_NODE_ID: n1, VERTEBRA_PUBLIC_URL: "https://localhost:8081", VERTEBRA_DC: leeds, VERTEBRA_ADVERTISE_PEER: "n1:7080", VERTEBRA_ADVERTISE_GOSSIP: "n1:7946", VERTEBRA_BOOTSTRAP_EXPECT: 3 }
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9091:9090"]
    volumes: ["certs:/certs:ro", "n1:/data"]
  n2:
    <<: *node
    environment: { <<: *settings, VERTEBRA_NODE_ID: n2, VERTEBRA_PUBLIC_URL: "https://localhost:8082", VERTEBRA_DC: london, VERTEBRA_ADVERTISE_PEER: "n2:7080", VERTEBRA_ADVERTISE_GOSSIP: "n2:7946", VERTEBRA_BOOTSTRAP_EXPECT: 3 }
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:9092:9090"]
    volumes: ["certs:/certs:ro", "n2:/data"]
  n3:
    <<: *node
    environment: { <<: *settings, VERTEBRA_NODE_ID: n3, VERTEBRA_PUBLIC_URL: "https://localhost:8083", VERTEBRA_DC: cardiff, VERTEBRA_ADVERTISE_PEER: "n3:7080", VERTEBRA_ADVERTISE_GOSSIP: "n3:7946", VERTEBRA_BOOTSTRAP_EXPECT: 3 }
    ports: ["127.0.0.1:8083:8080", "127.0.0.1:9093:9090"]
    volumes: ["certs:/certs:ro", "n3:/data"]
  n4:
    <<: *node
    environment: { <<: *settings, VERTEBRA_NODE_ID: n4, VERTEBRA_PUBLIC_URL: "https://localhost:8084", VERTEBRA_DC: leeds, VERTEBRA_ADVERTISE_PEER: "n4:7080", VERTEBRA_ADVERTISE_GOSSIP: "n4:7946" }
    ports: ["127.0.0.1:8084:8080", "127.0.0.1:9094:9090"]
    volumes: ["certs:/certs:ro", "n4:/data"]
  n5:
    <<: *node
    environment: { <<: *settings, VERTEBRA_NODE_ID: n5, VERTEBRA_PUBLIC_URL: "https://localhost:8085", VERTEBRA_DC: london, VERTEBRA_ADVERTISE_PEER: "n5:7080", VERTEBRA_ADVERTISE_GOSSIP: "n5:7946" }
    ports: ["127.0.0.1:8085:8080", "127.0.0.1:9095:9090"]
    volumes: ["certs:/certs:ro", "n5:/data"]

volumes: { certs: {}, n1: {}, n2: {}, n3: {}, n4: {}, n5: {} }
