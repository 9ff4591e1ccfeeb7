{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- merge (include "tenure.metadata" (list . "postgres") | fromYaml) (pick .Values.podMonitor "labels") | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tenure.selector" (list . "postgres") | nindent 6 }}
  podMetricsEndpoints:
    - port: api
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
      # The alert rules and the Grafana dashboard select on these labels.
      relabelings:
        - {targetLabel: job, replacement: tenure}
        - {targetLabel: cluster, replacement: "{{ .Release.Namespace }}/{{ .Release.Name }}"}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
