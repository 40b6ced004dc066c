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
      middlewares: [another-node]
      service: rs3gw
      tls: {}

  middlewares:
    # Where a node refuses a connection, wait until the health check has left it out.
    another-node:
      retry:
        attempts: 5
        initialInterval: 500ms

  services:
    rs3gw:
      loadBalancer:
        # Any node answers any request, so they take turns.
        healthCheck:
          path: /healthz/ready
          hostname: s3.example.com
          interval: 1s
          timeout: 5s
        servers:
          - url: http://10.0.0.1:9000
          - url: http://10.0.0.2:9000
