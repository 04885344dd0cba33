# Three nodes on one machine, to try a cluster in containers. Players reach each of them: ports 3001 to 3003.
#
#   export ROOMRAFT_SECRET=$(cargo run -- cert secret)
#   docker compose -f examples/deploy/compose.yaml up --build
#
# The operators' pages, on ports 9401 to 9403, ask for the token that `cargo run -- cert token` prints.
x-node: &node
  image: roomraft
  # It is built here; s2 and s3 must not look for it in a registry.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Its rooms move to the other nodes first.
  stop_grace_period: 30s
  # It checks the cluster, so all containers are unhealthy while one is down. Compose restarts none for that.
  healthcheck:
    test: [CMD, /roomraft, status, --check]
    interval: 10s
    start_period: 60s

x-settings: &settings
  ROOMRAFT_SECRET: ${ROOMRAFT_SECRET:?see the first lines of this file}
  ROOMRAFT_PEERS: s1:7400,s2:7400,s3:7400
  # By these names Prometheus may ask them.
  ROOMRAFT_OPS_HOSTS: s1,s2,s3
  # All players keep the address by which they came.
  ROOMRAFT_REDIRECT: never
  ROOMRAFT_CAPACITY: 10000
  # The nodes share their cores, so moving rooms among them gains nothing.
  ROOMRAFT_OVERLOAD: avoid
  # Read src/guide/cluster.md#fast-failover first.
  # ROOMRAFT_FAST_FAILOVER: "true"

services:
  s1:
    <<: *node
    # For all three.
    build: { context: ../.., dockerfile: examples/deploy/Containerfile }
    hostname: s1
    environment: { <<: *settings, ROOMRAFT_ADVERTISE: "s1:7400" }
    ports: ["127.0.0.1:3001:3000", "127.0.0.1:9401:9400"]
    volumes: ["s1:/data"]
  s2:
    <<: *node
    hostname: s2
    environment: { <<: *settings, ROOMRAFT_ADVERTISE: "s2:7400" }
    ports: ["127.0.0.1:3002:3000", "127.0.0.1:9402:9400"]
    volumes: ["s2:/data"]
  s3:
    <<: *node
    hostname: s3
    environment: { <<: *settings, ROOMRAFT_ADVERTISE: "s3:7400" }
    ports: ["127.0.0.1:3003:3000", "127.0.0.1:9403:9400"]
    volumes: ["s3:/data"]

volumes:
  s1:
  s2:
  s3:
