# Three primaries with a replica each, which clients outside the containers can reach:
#
#   docker compose -f examples/containers/compose.yaml up -d
#   redis-cli -c -p 7000 set greeting hello
#
# Each node uses the same port inside and outside its container, and redirections use SHARDKV_HOST, so they work for
# clients anywhere. The nodes reach each other at fixed addresses.
#
#   SHARDKV_HOST      the name that clients use for this machine (localhost)
#   SHARDKV_BIND      the host address that the ports are published on (127.0.0.1; 0.0.0.0: any)
#   SHARDKV_PASSWORD  the client password (none, which is enough only with 127.0.0.1)
#   SHARDKV_SECRET    the cluster bus secret, as one word (a random one); the volume `secret` keeps the first

x-node: &node
  image: shardkv
  pull_policy: never # the service `secret` builds the image for all
  restart: unless-stopped
  stop_grace_period: 1m
  command:
    - sh
    - -c
    - >-
      [ "$$SHARDKV_BIND" != 127.0.0.1 ] || export ALLOW_EMPTY_PASSWORD=yes;
      until [ -s /secret/bus ]; do sleep 0.2; done;
      exec entrypoint.sh shardkv-node --port "$$SHARDKV_PORT" --appendonly yes --save ""
      --cluster-enabled yes --cluster-auth-secret-file /secret/bus
      --cluster-preferred-endpoint-type hostname --cluster-announce-hostname "$$SHARDKV_HOST"
      --requirepass "$$REDISCLI_AUTH" --masterauth "$$REDISCLI_AUTH"

x-settings: &settings
  SHARDKV_HOST: ${SHARDKV_HOST:-localhost}
  SHARDKV_BIND: ${SHARDKV_BIND:-127.0.0.1}
  REDISCLI_AUTH: ${SHARDKV_PASSWORD:-}

services:
  # Writes the secret by which the nodes know each other, unless they have one.
  secret:
    <<: *node
    # Services that build the same image would do so at the same time, and collide over its name.
    build: { context: ../.., dockerfile: examples/containers/Dockerfile }
    restart: "no"
    environment: { SHARDKV_SECRET: "${SHARDKV_SECRET:-}" }
    command:
      - sh
      - -ec
      - |
        [ ! -s /secret/bus ] || exit 0
        echo "$$SHARDKV_SECRET" | grep . >/secret/new || python3 -c 'import secrets; print(secrets.token_hex())' >/secret/new
        chown -R shardkv: /secret
        mv /secret/new /secret/bus
    healthcheck: { disable: true }
    network_mode: none
    volumes: ["secret:/secret"]

  node-0:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7000" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7000:7000"]
    volumes: ["node-0:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.10 } }

  node-1:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7001" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7001:7001"]
    volumes: ["node-1:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.11 } }

  node-2:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7002" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7002:7002"]
    volumes: ["node-2:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.12 } }

  node-3:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7003" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7003:7003"]
    volumes: ["node-3:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.13 } }

  node-4:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7004" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7004:7004"]
    volumes: ["node-4:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.14 } }

  node-5:
    <<: *node
    environment: { <<: *settings, SHARDKV_PORT: "7005" }
    ports: ["${SHARDKV_BIND:-127.0.0.1}:7005:7005"]
    volumes: ["node-5:/data", "secret:/secret"]
    networks: { cluster: { ipv4_address: 172.30.70.15 } }

  # Creates the cluster on the first start, once all nodes are up.
  create:
    <<: *node
    restart: "no"
    environment: *settings
    command:
      - sh
      - -c
      - |
        nodes="172.30.70.10:7000 172.30.70.11:7001 172.30.70.12:7002 172.30.70.13:7003 172.30.70.14:7004 172.30.70.15:7005"
        for node in $$nodes; do
          until shardkv-admin call --only primaries "$$node" ping >/dev/null 2>&1; do sleep 1; done
        done
        shardkv-admin call 172.30.70.10:7000 cluster info | grep -q cluster_slots_assigned:16384 ||
          shardkv-admin create-cluster --yes --replicas 1 $$nodes
    healthcheck: { disable: true }
    networks: [cluster]
    depends_on: [node-0, node-1, node-2, node-3, node-4, node-5]

networks:
  cluster:
    ipam:
      config: [{ subnet: 172.30.70.0/24 }]

volumes:
  secret:
  node-0:
  node-1:
  node-2:
  node-3:
  node-4:
  node-5:
