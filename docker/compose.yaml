# Region us-east-1 with three nodes and region eu-west-1 with one, on one machine, watched by Prometheus
# and Grafana. docs/guide/install.md says how to start it.
#
# Nodes share nothing. That their databases are in one PostgreSQL and their doorbells in one Redis is
# because this is one machine: elsewhere, give each node its own.
name: rs3gw

x-node: &node
  image: rs3gw
  # The first node builds it, for all.
  pull_policy: never
  restart: unless-stopped
  init: true
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Running uploads and downloads may end first.
  stop_grace_period: 600s
  pids_limit: 16384
  depends_on:
    postgres: { condition: service_healthy }
    redis: { condition: service_healthy }

x-settings: &settings
  RS3GW_SECRET_KEY_FILE: /run/secrets/seal
  RS3GW_DATABASE_URL_FILE: /run/secrets/database
  RS3GW_METRICS_TOKEN_FILE: /run/secrets/metrics_token
  RS3GW_LOG_FORMAT: json
  RS3GW_CLUSTER_ENABLED: "true"
  RS3GW_CLUSTER_SECRET_FILE: /run/secrets/cluster_secret
  RS3GW_INIT_ADMIN_USER: admin
  RS3GW_INIT_ADMIN_PASSWORD_FILE: /run/secrets/admin_password
  RS3GW_INIT_ACCESS_KEY_FILE: /run/secrets/access_key
  RS3GW_INIT_SECRET_KEY_FILE: /run/secrets/secret_key

x-east: &east
  <<: *settings
  RS3GW_REGION: us-east-1
  RS3GW_CLUSTER_SEED_NODES: east-1:9001,east-2:9001,east-3:9001
  RS3GW_REPLICATION_MODE: quorum

x-west: &west
  <<: *settings
  RS3GW_REGION: eu-west-1
  RS3GW_CLUSTER_SEED_NODES: west-1:9001
  RS3GW_REPLICATION_FACTOR: "1"

services:
  east-1:
    <<: *node
    build: { context: .., dockerfile: docker/Dockerfile }
    pull_policy: build
    environment:
      <<: *east
      RS3GW_CLUSTER_NODE_ID: east-1
      RS3GW_CLUSTER_ADVERTISE_ADDR: east-1:9001
      RS3GW_BROKER_URL: redis://redis:6379/0
    ports: ["127.0.0.1:9000:9000"]
    volumes: ["east-1:/var/lib/rs3gw"]
    secrets:
      - { source: east-1-seal, target: seal }
      - { source: east-1-database, target: database }
      - { source: east-cluster_secret, target: cluster_secret }
      - { source: east-access_key, target: access_key }
      - { source: east-secret_key, target: secret_key }
      - admin_password
      - metrics_token

  east-2:
    <<: *node
    environment:
      <<: *east
      RS3GW_CLUSTER_NODE_ID: east-2
      RS3GW_CLUSTER_ADVERTISE_ADDR: east-2:9001
      RS3GW_BROKER_URL: redis://redis:6379/1
    ports: ["127.0.0.1:9010:9000"]
    volumes: ["east-2:/var/lib/rs3gw"]
    secrets:
      - { source: east-2-seal, target: seal }
      - { source: east-2-database, target: database }
      - { source: east-cluster_secret, target: cluster_secret }
      - { source: east-access_key, target: access_key }
      - { source: east-secret_key, target: secret_key }
      - admin_password
      - metrics_token

  east-3:
    <<: *node
    environment:
      <<: *east
      RS3GW_CLUSTER_NODE_ID: east-3
      RS3GW_CLUSTER_ADVERTISE_ADDR: east-3:9001
      RS3GW_BROKER_URL: redis://redis:6379/2
    ports: ["127.0.0.1:9020:9000"]
    volumes: ["east-3:/var/lib/rs3gw"]
    secrets:
      - { source: east-3-seal, target: seal }
      - { source: east-3-database, target: database }
      - { source: east-cluster_secret, target: cluster_secret }
      - { source: east-access_key, target: access_key }
      - { source: east-secret_key, target: secret_key }
      - admin_password
      - metrics_token

  west-1:
    <<: *node
    environment:
      <<: *west
      RS3GW_CLUSTER_NODE_ID: west-1
      RS3GW_CLUSTER_ADVERTISE_ADDR: west-1:9001
      RS3GW_BROKER_URL: redis://redis:6379/3
    ports: ["127.0.0.1:9030:9000"]
    volumes: ["west-1:/var/lib/rs3gw"]
    secrets:
      - { source: west-1-seal, target: seal }
      - { source: west-1-database, target: database }
      - { source: west-cluster_secret, target: cluster_secret }
      - { source: west-access_key, target: access_key }
      - { source: west-secret_key, target: secret_key }
      - admin_password
      - metrics_token

  postgres:
    image: postgres:17-bookworm
    restart: unless-stopped
    # Each of the four nodes opens up to 88; the rest is for commands.
    command: [postgres, -c, max_connections=400]
    environment:
      POSTGRES_USER: rs3gw
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
    secrets: [postgres_password]
    volumes:
      - postgres:/var/lib/postgresql/data
      - ./postgres/databases.sql:/docker-entrypoint-initdb.d/databases.sql:ro
    healthcheck:
      # Over TCP: while the databases are being made, the server listens on its socket only.
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, rs3gw]
      interval: 2s
      retries: 60

  redis:
    image: redis:7-bookworm
    restart: unless-stopped
    # It holds doorbells, and nothing that is worth a disk.
    command: [redis-server, --save, "", --appendonly, "no", --maxmemory, 256mb, --maxmemory-policy, allkeys-lru]
    healthcheck: { test: [CMD, redis-cli, ping], interval: 2s, retries: 60 }

  prometheus:
    image: prom/prometheus:v2.55.1
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    secrets: [metrics_token]
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:11.4.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana_password
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    secrets: [grafana_password]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes:
  east-1:
  east-2:
  east-3:
  west-1:
  postgres:
  prometheus:
  grafana:

# docker/secrets.sh makes them.
secrets:
  postgres_password: { file: ./secrets/postgres_password }
  admin_password: { file: ./secrets/admin_password }
  grafana_password: { file: ./secrets/grafana_password }
  metrics_token: { file: ./secrets/metrics_token }
  east-cluster_secret: { file: ./secrets/east-cluster_secret }
  east-access_key: { file: ./secrets/east-access_key }
  east-secret_key: { file: ./secrets/east-secret_key }
  west-cluster_secret: { file: ./secrets/west-cluster_secret }
  west-access_key: { file: ./secrets/west-access_key }
  west-secret_key: { file: ./secrets/west-secret_key }
  east-1-seal: { file: ./secrets/east-1-seal }
  east-1-database: { file: ./secrets/east-1-database }
  east-2-seal: { file: ./secrets/east-2-seal }
  east-2-database: { file: ./secrets/east-2-database }
  east-3-seal: { file: ./secrets/east-3-seal }
  east-3-database: { file: ./secrets/east-3-database }
  west-1-seal: { file: ./secrets/west-1-seal }
  west-1-database: { file: ./secrets/west-1-database }
