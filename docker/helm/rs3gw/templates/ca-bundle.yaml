{{- with .Values.caBundle }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "rs3gw.name" $ }}-ca
  labels: {{- include "rs3gw.labels" $ | nindent 4 }}
data:
  ca.crt: {{ . | quote }}
{{- end }}
