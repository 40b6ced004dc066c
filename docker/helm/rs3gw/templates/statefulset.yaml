{{- $name := include "rs3gw.name" . }}
{{- $disks := list }}
{{- range until (int .Values.disks.count) }}{{ $disks = append $disks (printf "disk-%d" (add1 .)) }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rs3gw.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # All at once, because the first nodes of a region wait for each other. Upgrades still go one by one.
  podManagementPolicy: Parallel
  # By then the other nodes send writes to an upgraded one again.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "rs3gw.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rs3gw.labels" . | nindent 8 }}
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- /* Nodes read the authorities when they start, so other authorities restart them. */}}
      {{- with .Values.caBundle }}{{ $_ := set $annotations "checksum/ca-bundle" (sha256sum .) }}{{ end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Running uploads and downloads may end first.
      terminationGracePeriodSeconds: 600
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: node
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --init, --worker]
          env:
            - name: RS3GW_CLUSTER_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- $settings := dict
                "RS3GW_REGION" .Values.region
                "RS3GW_CLUSTER_ENABLED" "true"
                "RS3GW_CLUSTER_ADVERTISE_ADDR" (include "rs3gw.address" (dict "root" . "pod" "$(RS3GW_CLUSTER_NODE_ID)"))
                "RS3GW_CLUSTER_SEED_NODES" (include "rs3gw.seeds" .)
                "RS3GW_CLUSTER_SECRET_FILE" "/run/secrets/rs3gw/cluster-secret"
                "RS3GW_REPLICATION_MODE" .Values.replicationMode
                "RS3GW_METRICS_TOKEN_FILE" "/run/secrets/rs3gw/metrics-token"
                "RS3GW_INIT_ACCESS_KEY_FILE" "/run/secrets/rs3gw/access-key"
                "RS3GW_INIT_SECRET_KEY_FILE" "/run/secrets/rs3gw/secret-key"
                "RS3GW_INIT_ADMIN_USER" "admin"
                "RS3GW_INIT_ADMIN_PASSWORD_FILE" "/run/secrets/rs3gw/admin-password"
                "RS3GW_INIT_BUCKETS" (join "," .Values.buckets)
                "RS3GW_DRAIN_SECONDS" "10s"
                "RS3GW_LOG_FORMAT" "json" }}
            {{- if .Values.caBundle }}{{ $_ := set $settings "RS3GW_CA_BUNDLE" "/etc/rs3gw-ca/ca.crt" }}{{ end }}
            {{- if and .Values.ingress.enabled .Values.ingress.tlsSecret }}
            {{- $_ := set $settings "RS3GW_CSRF_TRUSTED_ORIGINS" (printf "https://%s" .Values.ingress.host) }}
            {{- end }}
            {{- if $disks }}{{ $_ := set $settings "RS3GW_BODY_DIRS" (printf "/mnt/%s" (join ",/mnt/" $disks)) }}{{ end }}
            {{- range $key, $value := .Values.protection }}
            {{- $_ := set $settings (printf "RS3GW_INIT_PROTECTION_%s" (snakecase $key | upper)) (toString $value) }}
            {{- end }}
            {{- range $key, $value := merge (deepCopy .Values.settings) $settings }}
            {{- /* Helm reads whole numbers as floats, and writes large ones as 1e+07. */}}
            {{- if and (kindIs "float64" $value) (eq $value (floor $value)) }}{{ $value = int64 $value }}{{ end }}
            - { name: {{ $key }}, value: {{ $value | toString | quote }} }
            {{- end }}
          ports:
            - { name: s3, containerPort: 9000 }
            - { name: nodes, containerPort: 9001 }
          # A new release brings the tables up to date first.
          startupProbe:
            httpGet: { path: /healthz/live, port: s3 }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /healthz/live, port: s3 }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # 503 until the node has what the others wrote while it was away.
          readinessProbe:
            httpGet: { path: /healthz/ready, port: s3 }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/rs3gw }
            {{- range $disks }}
            - { name: {{ . }}, mountPath: /mnt/{{ . }} }
            {{- end }}
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /run/secrets/rs3gw, readOnly: true }
            {{- if .Values.caBundle }}
            - { name: ca, mountPath: /etc/rs3gw-ca, readOnly: true }
            {{- end }}
      volumes:
        {{- if .Values.caBundle }}
        - name: ca
          configMap: { name: {{ $name }}-ca }
        {{- end }}
        - name: tmp
          emptyDir: {}
        - name: secrets
          secret: { secretName: {{ include "rs3gw.secret" . }}, defaultMode: 0440 }
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "rs3gw.selector" $ | nindent 14 }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
    {{- range $disks }}
    - metadata: { name: {{ . }} }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.disks.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $.Values.disks.size }} } }
    {{- end }}
