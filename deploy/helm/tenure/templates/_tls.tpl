{{/* The name of the Secret with the server's certificate, or nothing. With auto, an existing cluster keeps what it has. */}}
{{- define "tenure.tlsSecret" -}}
{{- $tls := .Values.tls | default dict }}
{{- $generated := print .Release.Name "-generated-tls" }}
{{- $enabled := dig "enabled" "auto" $tls | toString }}
{{- $own := regexMatch `"(ssl|client_tls_sslmode)":` (toJson (list .Values.config .Values.pgbouncer)) }}
{{- if eq $enabled "false" }}
{{- else if $tls.existingSecret }}
{{- $tls.existingSecret }}
{{- else if or (eq $enabled "true") (lookup "v1" "Secret" .Release.Namespace $generated) }}
{{- $generated }}
{{- else if and (not $own) (include "tenure.atLeast" (list . "offered")) }}
{{- $generated }}
{{- end }}
{{- end }}

{{/* Not empty if PostgreSQL offers TLS, with the chart's certificate or by the operator's own parameters. */}}
{{- define "tenure.postgresHasTls" -}}
{{- $ssl := dig "postgresql" "parameters" "ssl" (ne (include "tenure.tlsSecret" .) "") .Values.config }}
{{- if regexMatch "^(?i)(on|true|yes|1)$" (toString $ssl) }}true{{ end }}
{{- end }}
