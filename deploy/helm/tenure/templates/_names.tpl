{{/* Templates that take a list expect the root context, then a component: postgres, etcd or proxy. */}}

{{- define "tenure.selector" -}}
app.kubernetes.io/name: tenure
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* The last item of the list is the suffix of the object's name. */}}
{{- define "tenure.metadata" -}}
{{- $root := first . -}}
name: {{ $root.Release.Name }}-{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "tenure.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
  helm.sh/chart: {{ $root.Chart.Name }}-{{ $root.Chart.Version }}
{{- end }}

{{- define "tenure.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tenure.secretName" -}}
{{ .Values.existingSecret | default (print .Release.Name "-passwords") | quote }}
{{- end }}

{{- define "tenure.serviceAccount" -}}
{{ .Values.serviceAccountName | default (print .Release.Name "-postgres") | quote }}
{{- end }}

{{- define "tenure.etcdHosts" -}}
{{- $hosts := .Values.etcd.external.hosts }}
{{- if not $hosts }}
{{- range until 3 }}
{{- $hosts = append $hosts (printf "%s-etcd-%d:2379" $.Release.Name .) }}
{{- end }}
{{- end }}
{{- join "," $hosts }}
{{- end }}
