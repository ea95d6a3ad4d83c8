# Three nodes on one machine, for development: no TLS and no logins. docs/install.md says how to build the image.
#   docker compose -f packaging/compose.yaml up --wait
# Kafka clients use 127.0.0.1:9092 on the host, and n1:9092 in a container on this network.
name: vtop

x-node: &node
  image: ${VTOP_IMAGE:-vtop}
  restart: unless-stopped
  stop_grace_period: 30s # a node transfers its leases before it exits
  healthcheck:
    test: [CMD, vtopctl, status]
    interval: 5s
    start_period: 1m

x-settings: &settings
  VTOP_KAFKA_ADDR: 0.0.0.0:9093,0.0.0.0:9092 # for the host, and for containers
  VTOP_PEER_ADDR: 0.0.0.0:9640
  VTOP_GOSSIP_ADDR: 0.0.0.0:9641
  VTOP_ADMIN_ADDR: 0.0.0.0:9642
  VTOP_JOIN: n1,n2,n3
  VTOP_THROWAWAY: "true" # empty nodes form a cluster by themselves
  VTOP_BOOTSTRAP_EXPECT: "3"
  VTOP_DNS_CACHE_TIME: 0s # all nodes are in VTOP_JOIN, so no others can have their old addresses
  VTOP_ALLOW_PLAINTEXT: "true"
  VTOP_KAFKA_ALLOW_ANONYMOUS: "true"
  VTOPCTL_BOOTSTRAP: n1:9092,n2:9092,n3:9092 # vtopctl would use the first listener

services:
  n1:
    <<: *node
    environment:
      <<: *settings
      VTOP_NODE_ID: n1
      VTOP_KAFKA_ADVERTISE: 127.0.0.1:9092,n1:9092
      VTOP_PEER_ADVERTISE: n1:9640
      VTOP_GOSSIP_ADVERTISE: n1:9641
      VTOP_ADMIN_ADVERTISE: n1:9642
    ports: ["127.0.0.1:9092:9093", "127.0.0.1:9642:9642"]
    volumes: ["n1:/var/lib/vtop"]

  n2:
    <<: *node
    environment:
      <<: *settings
      VTOP_NODE_ID: n2
      VTOP_KAFKA_ADVERTISE: 127.0.0.1:9192,n2:9092
      VTOP_PEER_ADVERTISE: n2:9640
      VTOP_GOSSIP_ADVERTISE: n2:9641
      VTOP_ADMIN_ADVERTISE: n2:9642
    ports: ["127.0.0.1:9192:9093", "127.0.0.1:9742:9642"]
    volumes: ["n2:/var/lib/vtop"]

  n3:
    <<: *node
    environment:
      <<: *settings
      VTOP_NODE_ID: n3
      VTOP_KAFKA_ADVERTISE: 127.0.0.1:9292,n3:9092
      VTOP_PEER_ADVERTISE: n3:9640
      VTOP_GOSSIP_ADVERTISE: n3:9641
      VTOP_ADMIN_ADVERTISE: n3:9642
    ports: ["127.0.0.1:9292:9093", "127.0.0.1:9842:9642"]
    volumes: ["n3:/var/lib/vtop"]

volumes:
  n1:
  n2:
  n3:
