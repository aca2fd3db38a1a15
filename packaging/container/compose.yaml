# Three servers and two workers, with the image of `make image-full`. See docs/containers.md.
#
#   docker compose run --rm keys app write     # prints a token for http://127.0.0.1:8080
#   docker compose up -d --wait
name: bellwether

x-container: &container
  image: bellwether:full
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *container
  restart: unless-stopped
  tmpfs: [/tmp]
  # Must be longer than BELLWETHER_LEAVE_TIMEOUT.
  stop_grace_period: 70s
  depends_on:
    keys: {condition: service_completed_successfully}

x-settings: &settings
  BELLWETHER_BIND_ADDR: 0.0.0.0
  BELLWETHER_JOIN: server-1,server-2,server-3
  BELLWETHER_ENCRYPT_FILE: /keys/cluster.key
  BELLWETHER_LEAVE_TIMEOUT: 60s

x-server: &server
  <<: *node
  environment:
    <<: *settings
    BELLWETHER_BOOTSTRAP_EXPECT: "3"
    BELLWETHER_WORK: "false"
    BELLWETHER_HTTP_ADDR: ":8080"
    BELLWETHER_TOKEN_FILE: /keys/tokens
    BELLWETHER_NOTIFY_WEBHOOK: ${BELLWETHER_NOTIFY_WEBHOOK:-}
  networks:
    default: {aliases: [bellwether]}

services:
  server-1:
    <<: *server
    hostname: server-1
    volumes: ["server-1:/data", "keys:/keys:ro"]
    ports: ["127.0.0.1:8080:8080"]

  server-2:
    <<: *server
    hostname: server-2
    volumes: ["server-2:/data", "keys:/keys:ro"]

  server-3:
    <<: *server
    hostname: server-3
    volumes: ["server-3:/data", "keys:/keys:ro"]

  worker:
    <<: *node
    deploy: {replicas: 2}
    environment:
      <<: *settings
      BELLWETHER_REMOVE_AFTER: 5m
    volumes: ["keys:/keys:ro"]
    # Workers stop first, so that they can report their last runs.
    depends_on: [server-1, server-2, server-3]

  # Creates the key of the cluster once. With arguments for `keygen token`, it adds a token.
  keys:
    <<: *container
    network_mode: none
    healthcheck: {disable: true}
    # A new volume gets the owner that this directory has in the image.
    volumes: ["keys:/data"]
    entrypoint:
      - sh
      - -ec
      - |
        umask 077
        test -s /data/cluster.key || bellwether keygen >/data/cluster.key
        touch /data/tokens
        test $$# = 0 || bellwether keygen token "$$@" >>/data/tokens
      - keys

volumes:
  keys:
  server-1:
  server-2:
  server-3:
