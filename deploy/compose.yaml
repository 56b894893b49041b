# Runs three nodes with TLS and tokens on one machine. See docs/operate/containers.md to build the image and create ./secrets.
name: cartwheel

x-node: &node
  image: cartwheel:local
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 90s
  # The node sizes its caches and buffers from this limit. Without it, each node would plan to use half of the machine.
  mem_limit: 1g
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    CARTWHEEL_DATA: /data/node
    CARTWHEEL_CERTS: /certs
    CARTWHEEL_HTTP: 0.0.0.0:8098
    CARTWHEEL_EXPECT: "3"
    CARTWHEEL_JOIN: a:8099,b:8099,c:8099
    # A container is healthy only while its node is ready for clients. Remove this setting under Swarm.
    CARTWHEEL_PROBE: ready
    # Compose does not restart an unhealthy container, so a node whose store has failed exits once its disk works again.
    CARTWHEEL_EXIT_ON_STORE_FAILURE: "true"

services:
  a:
    <<: *node
    command: [serve, --name=a, "--peer=a:8099"]
    ports: ["127.0.0.1:8098:8098"]
    volumes: ["data-a:/data", "./secrets/a:/certs:ro,z"]
  b:
    <<: *node
    command: [serve, --name=b, "--peer=b:8099"]
    ports: ["127.0.0.1:8108:8098"]
    volumes: ["data-b:/data", "./secrets/b:/certs:ro,z"]
  c:
    <<: *node
    command: [serve, --name=c, "--peer=c:8099"]
    ports: ["127.0.0.1:8118:8098"]
    volumes: ["data-c:/data", "./secrets/c:/certs:ro,z"]

# Avoid one-letter volume names. Compose would parse them as Windows drive letters and create anonymous volumes.
volumes:
  data-a:
  data-b:
  data-c:
