{{/*
The name of the Secret with the server's certificate, or nothing. With auto, an existing cluster keeps what it has.
helm template reports every run as an installation; it is recognized by existingSecret and an empty lookup.
*/}}
{{- define "tenure.tlsSecret" -}}
{{- $tls := .Values.tls | default dict }}
{{- $namespace := .Release.Namespace }}
{{- $generated := print .Release.Name "-generated-tls" }}
{{- $enabled := dig "enabled" "auto" $tls | toString }}
{{- if eq $enabled "false" }}
{{- else if $tls.existingSecret }}
{{- $tls.existingSecret }}
{{- else if or (eq $enabled "true") (lookup "v1" "Secret" $namespace $generated) }}
{{- $generated }}
{{- else if .Release.IsInstall }}
{{- $own := regexMatch `"(ssl|client_tls_sslmode)":` (toJson (list .Values.config .Values.pgbouncer)) }}
{{- $data := lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-postgres-0" .Release.Name) }}
{{- $offline := and .Values.existingSecret (not (lookup "v1" "ConfigMap" $namespace "kube-root-ca.crt")) }}
{{- if not (or $own $data $offline) }}
{{- $generated }}
{{- end }}
{{- end }}
{{- end }}
