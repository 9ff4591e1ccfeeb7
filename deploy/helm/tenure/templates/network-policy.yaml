{{- define "tenure.peer" -}}
podSelector: {matchLabels: {{ include "tenure.selector" . | fromYaml | toJson }}}
{{- end }}

{{- define "tenure.networkPolicy" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tenure.metadata" . | nindent 2 }}
spec:
  {{ include "tenure.peer" . }}
  policyTypes: [Ingress]
{{- end }}

{{- if .Values.networkPolicy.enabled }}
{{- include "tenure.networkPolicy" (list . "postgres") }}
  ingress:
    - from:
        - {{ include "tenure.peer" (list . "postgres") }}
        - {{ include "tenure.peer" (list . "proxy") }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{ toJson . }}
      ports: [{port: 8008}]
    {{- end }}
---
{{ include "tenure.networkPolicy" (list . "proxy") }}
  ingress:
    - from:
        - {{ include "tenure.peer" (list . "postgres") }}
        - {{ include "tenure.peer" (list . "pgbouncer-role") }}
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
      ports: [{port: 5000}, {port: 5001}, {port: 6432}]
{{- if not .Values.etcd.external.hosts }}
---
{{ include "tenure.networkPolicy" (list . "etcd") }}
  ingress:
    - from:
        - {{ include "tenure.peer" (list . "etcd") }}
    - from:
        - {{ include "tenure.peer" (list . "postgres") }}
      ports: [{port: 2379}]
{{- end }}
{{- end }}
