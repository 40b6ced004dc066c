# The nodes, for Traefik: /etc/traefik/rs3gw.yaml.

tls:
  certificates:
    - certFile: /etc/ssl/rs3gw/fullchain.pem
      keyFile: /etc/ssl/rs3gw/privkey.pem

http:
  routers:
    rs3gw:
      entryPoints: [https]
      rule: HostRegexp(`^(.+\.)?s3\.example\.com$`) || HostRegexp(`^.+\.web\.example\.net$`)
      tls: {}
    rs3gw-with-encoding:
      parentRefs: [rs3gw]
      rule: HeaderRegexp(`Accept-Encoding`, `.`)
      middlewares: [another-node]
      service: rs3gw
    # For a client that names no encoding, Traefik would unpack objects that were stored with gzip.
    rs3gw-without-encoding:
      parentRefs: [rs3gw]
      rule: "!HeaderRegexp(`Accept-Encoding`, `.`)"
      middlewares: [as-stored, another-node]
      service: rs3gw

  middlewares:
    as-stored:
      headers:
        customRequestHeaders:
          Accept-Encoding: identity
    # Where a node refuses a connection, wait until the health check has left it out.
    another-node:
      retry:
        attempts: 5
        initialInterval: 500ms

  serversTransports:
    rs3gw:
      forwardingTimeouts:
        # A node closes an idle connection after 75 seconds.
        idleConnTimeout: 60s

  services:
    # Nodes that reach a majority come first. If there are none, reads go on at the others.
    rs3gw:
      failover:
        service: rs3gw-with-majority
        fallback: rs3gw-ready
    rs3gw-with-majority:
      loadBalancer:
        serversTransport: rs3gw
        healthCheck: { path: /healthz/quorum, hostname: s3.example.com, interval: 1s, timeout: 5s }
        # Any node answers any request, so they take turns.
        servers: &nodes
          - url: http://10.0.0.1:9000
          - url: http://10.0.0.2:9000
    rs3gw-ready:
      loadBalancer:
        serversTransport: rs3gw
        healthCheck: { path: /healthz/ready, hostname: s3.example.com, interval: 1s, timeout: 5s }
        servers: *nodes
