{{- /*
A job in the cluster makes the secret, unless it is there. A template cannot do that: Argo CD and
`helm template` render it without asking the cluster, and would draw new values each time.
*/}}
{{- $name := include "rs3gw.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- $job := printf "%s-secret" $name }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $job }}
  annotations: {{- toYaml $hook | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $job }}
  annotations: {{- toYaml $hook | nindent 4 }}
rules:
  # Kubernetes cannot limit `create` to a name.
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: [{{ $name }}] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $job }}
  annotations: {{- toYaml $hook | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $job }} }
subjects:
  - { kind: ServiceAccount, name: {{ $job }}, namespace: {{ .Release.Namespace | quote }} }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $job }}
  annotations: {{- toYaml (merge (dict "helm.sh/hook-weight" "1") $hook) | nindent 4 }}
spec:
  activeDeadlineSeconds: 600
  # Where nothing deletes hooks, a finished job would be in the way of the next one.
  ttlSecondsAfterFinished: 600
  # The pod has none of the nodes' labels, so that no service sends requests to it.
  template:
    spec:
      serviceAccountName: {{ $job }}
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: make-secret
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - python
            - -c
            - |
              {{- .Files.Get "make_secret.py" | nindent 14 }}
          args:
            - https://kubernetes.default.svc
            - /var/run/secrets/kubernetes.io/serviceaccount
            - {{ .Release.Namespace | quote }}
            - {{ $name }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { cpu: 500m, memory: 128Mi }
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
