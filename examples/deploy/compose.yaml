# Three masters with a replica each, for development: no password, no TLS, and only this machine can connect.
#
#   docker compose up -d && docker compose wait create
#   redis-cli -c -p 7001 set greeting hello
#
# A client follows the addresses that the nodes announce. All containers share one network namespace and announce
# 127.0.0.1, so these addresses are right both among the nodes and on the host.
name: slotmesh

x-node: &node
  image: redis:8.8.2
  network_mode: service:network
  restart: unless-stopped

services:
  network: # holds the namespace, so that any node can stop
    image: redis:8.8.2
    command: [sleep, infinity]
    init: true
    restart: unless-stopped
    ports: ["127.0.0.1:7001-7006:7001-7006"]

  node1:
    <<: *node
    command: [redis-server, --port, "7001", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node1:/data]

  node2:
    <<: *node
    command: [redis-server, --port, "7002", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node2:/data]

  node3:
    <<: *node
    command: [redis-server, --port, "7003", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node3:/data]

  node4:
    <<: *node
    command: [redis-server, --port, "7004", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node4:/data]

  node5:
    <<: *node
    command: [redis-server, --port, "7005", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node5:/data]

  node6:
    <<: *node
    command: [redis-server, --port, "7006", --cluster-enabled, "yes", --cluster-announce-ip, 127.0.0.1, --appendonly, "yes", --protected-mode, "no"]
    volumes: [node6:/data]

  create: # creates the cluster at the first start, and ends when all nodes serve
    <<: *node
    restart: "no"
    depends_on: [node1, node2, node3, node4, node5, node6]
    command:
      - timeout
      - "120"
      - sh
      - -ec
      - |
        await() { for port in 7001 7002 7003 7004 7005 7006; do until redis-cli -p $$port cluster info | grep -q $$1; do sleep 0.5; done; done; }
        await cluster_state
        if redis-cli -p 7001 cluster info | grep -q cluster_slots_assigned:0; then
          redis-cli --cluster create $$(seq -f 127.0.0.1:%g 7001 7006) --cluster-replicas 1 --cluster-yes
        fi
        await cluster_state:ok

volumes: {node1: {}, node2: {}, node3: {}, node4: {}, node5: {}, node6: {}}
