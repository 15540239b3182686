# Three nodes behind HAProxy. In this directory:
#   docker build -f Dockerfile -t rollcall ..
#   docker compose up --detach
#   docker compose exec n1 rollcall status
#   docker compose exec n1 rollcall connect alice bob
# Clients use http://127.0.0.1:7700.
name: rollcall

x-node: &node
  image: rollcall
  pull_policy: never
  restart: unless-stopped
  depends_on:
    keys:
      condition: service_completed_successfully
  # Leaves time to transfer leaderships and clients.
  stop_grace_period: 60s
  # Each client uses a file descriptor.
  ulimits:
    nofile: 1048576
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  # Health checks and metrics, without a token. The port is not published, and HAProxy does not forward clients to it.
  ROLLCALL_HTTP__OPS_LISTEN: 0.0.0.0:7790
  ROLLCALL_PEER__LISTEN: 0.0.0.0:7701
  # The same on every node: n1 bootstraps the cluster once all three have started.
  ROLLCALL_CLUSTER__JOIN: n1:7701,n2:7701,n3:7701
  ROLLCALL_CLUSTER__KEY_FILE: /etc/rollcall/cluster.key
  ROLLCALL_AUTH__KEY_FILE: /etc/rollcall/auth.key
  # HAProxy has an address in one of the default networks: the first two are Docker's, and the third is Podman's.
  ROLLCALL_HTTP__TRUSTED_PROXIES: 172.16.0.0/12,192.168.0.0/16,10.89.0.0/16

services:
  # Generates the two shared keys on the first run.
  keys:
    image: rollcall
    pull_policy: never
    network_mode: none
    entrypoint: ["bash", "-euc"]
    command:
      - |
        umask 077
        for key in auth cluster; do
          [[ -s /etc/rollcall/$$key.key ]] || od -An -v -tx1 -w32 -N32 /dev/urandom | tr -d ' ' >/etc/rollcall/$$key.key
        done
    volumes: ["keys:/etc/rollcall"]

  n1:
    <<: *node
    environment:
      <<: *settings
      ROLLCALL_NODE__NAME: n1
      ROLLCALL_HTTP__ADVERTISE: n1:7700
      ROLLCALL_PEER__ADVERTISE: n1:7701
    volumes: ["keys:/etc/rollcall:ro", "n1:/var/lib/rollcall"]

  n2:
    <<: *node
    environment:
      <<: *settings
      ROLLCALL_NODE__NAME: n2
      ROLLCALL_HTTP__ADVERTISE: n2:7700
      ROLLCALL_PEER__ADVERTISE: n2:7701
    volumes: ["keys:/etc/rollcall:ro", "n2:/var/lib/rollcall"]

  n3:
    <<: *node
    environment:
      <<: *settings
      ROLLCALL_NODE__NAME: n3
      ROLLCALL_HTTP__ADVERTISE: n3:7700
      ROLLCALL_PEER__ADVERTISE: n3:7701
    volumes: ["keys:/etc/rollcall:ro", "n3:/var/lib/rollcall"]

  haproxy:
    image: haproxy:3.2-alpine
    restart: unless-stopped
    # Loopback only. Requests carry tokens, so terminate TLS in HAProxy before you expose this port.
    ports: ["127.0.0.1:7700:7700"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

volumes:
  keys:
  n1:
  n2:
  n3:
