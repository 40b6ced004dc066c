{{- if .Values.ingress.enabled }}
{{- $hosts := list .Values.ingress.host }}
{{- /* Clients may put the bucket into the host name. */}}
{{- with .Values.settings.RS3GW_S3_DOMAIN }}
{{- if eq . $.Values.ingress.host }}{{ $hosts = append $hosts (printf "*.%s" .) }}{{ end }}
{{- end }}
{{- /* What docker/proxies/nginx.conf says, for ingress-nginx. Other controllers ignore it. */}}
{{- $annotations := dict
    "nginx.ingress.kubernetes.io/proxy-body-size" "0"
    "nginx.ingress.kubernetes.io/proxy-request-buffering" "off"
    "nginx.ingress.kubernetes.io/proxy-buffer-size" "80k"
    "nginx.ingress.kubernetes.io/proxy-read-timeout" "600"
    "nginx.ingress.kubernetes.io/proxy-send-timeout" "600" }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "rs3gw.name" . }}
  labels: {{- include "rs3gw.labels" . | nindent 4 }}
  annotations: {{- merge (deepCopy (.Values.ingress.annotations | default dict)) $annotations | toYaml | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ include "rs3gw.name" $ }}, port: { name: s3 } } }
    {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - { hosts: [{{ $.Values.ingress.host }}], secretName: {{ . }} }
  {{- end }}
{{- end }}
