# A region of rs3gw. docs/reference/kubernetes.md says how to install, upgrade and remove it.

image:
  repository: rs3gw
  # The release of this chart when empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

region: us-east-1
# One node each. Three go on with writes when one is down.
replicas: 3
# Made when the region does not have them.
buckets: []
# Who has a write before the client is answered: async (this node), quorum (a majority), sync (all).
replicationMode: quorum

# Any other setting of docs/reference/settings.md, such as RS3GW_REPLICATION_FACTOR: 3
settings:
  # Without this or a limit of the pod, a node starts one for each core of its machine.
  RS3GW_WEB_PROCESSES: 4

# A secret of yours instead of one that is made at the first installation. Its keys: access-key, secret-key,
# admin-password, cluster-secret (32 or more random bytes), metrics-token.
existingSecret: ""

# Private certificate authorities, in PEM form, that all outgoing connections trust in addition to the public ones:
# --set-file caBundle=ca.crt
caBundle: ""

# A volume for each node.
storage:
  size: 100Gi
  # The cluster's default when empty.
  className: ""

# More volumes for each node, for objects above 16 KiB (docs/reference/disks.md). Kubernetes lets you set them only at the installation.
disks:
  count: 0
  size: 1Ti
  className: ""

# How many disks, or how many nodes, may fail: { disks: 2 } or { disks: 2, nodes: 1, copiesOnly: true }. It is set once
# enough pods have joined. After that, only `rs3gw protection set` changes it.
protection: {}

# Where S3 clients and the admin connect.
service:
  type: ClusterIP
  port: 9000
  annotations: {}

ingress:
  enabled: false
  className: ""
  host: ""
  # Secret with a certificate for the host.
  tlsSecret: ""
  annotations: {}

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: {}

# Added to each pod.
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
