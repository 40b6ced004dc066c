# Values for the Helm chart of the ingress-nginx controller: what an ingress cannot set by itself.
# docs/reference/kubernetes.md says how to apply them.

controller:
  config:
    # Names of metadata with underscores and dots.
    enable-underscores-in-headers: "true"
    ignore-invalid-headers: "false"
    # As many headers as a node takes.
    large-client-header-buffers: 4 64k
