{{- define "tenure.config" -}}
{{- $config := mergeOverwrite (include "tenure.baseConfig" . | fromYaml) (deepCopy .Values.config) }}
{{- if kindIs "slice" $config.postgresql.pg_hba }}
{{- $type := and (include "tenure.atLeast" (list . "required")) (include "tenure.postgresHasTls" .) | empty | ternary "host " "hostssl " }}
{{- $rules := list }}
{{- range $config.postgresql.pg_hba }}
{{- $rules = append $rules (regexReplaceAll "^HOST " (toString .) $type) }}
{{- end }}
{{- $_ := set $config.postgresql "pg_hba" $rules }}
{{- end }}
{{- /* On a node with huge pages, a pod that has none is killed by SIGBUS when it touches one. */}}
{{- if not (regexMatch `"hugepages-` (toJson .Values.resources)) }}
{{- $parameters := $config.postgresql.parameters | default dict }}
{{- if not (hasKey $parameters "huge_pages") }}
{{- $_ := set $config.postgresql "parameters" (set $parameters "huge_pages" "off") }}
{{- end }}
{{- /* initdb starts servers of its own, which do not read the parameters. */}}
{{- with $config.bootstrap }}
{{- $options := kindIs "map" .initdb | ternary (list .initdb) (.initdb | default list) }}
{{- $_ := set . "initdb" (prepend $options (dict "set" "huge_pages=off")) }}
{{- end }}
{{- end -}}
{{ toYaml $config }}
{{- end }}

{{- define "tenure.baseConfig" -}}
{{- $usesTls := include "tenure.atLeast" (list . "preferred") -}}
scope: {{ quote .Release.Name }}
# Releases with the same name in different namespaces may share an external etcd.
namespace: /kubernetes/{{ .Release.Namespace }}
{{- if and .Values.zoneTags .Values.config.bootstrap }}
bootstrap: {dcs: {tenure: {synchronous_cross_zone: true}}}
{{- end }}
restapi:
  listen: 0.0.0.0:8008
  {{- if $usesTls }}
  certfile: /run/encryption/tls.crt
  keyfile: /run/encryption/tls.key
  plain_health_checks: true
  {{- end }}
{{- if include "tenure.atLeast" (list . "offered") }}
ctl:
  cacert: /run/encryption/ca.crt
{{- end }}
etcd3:
  hosts: {{ include "tenure.etcdHosts" . | splitList "," | toJson }}
  {{- if .Values.etcd.external.tlsSecret }}
  protocol: https
  cacert: /etc/etcd-tls/ca.crt
  cert: /etc/etcd-tls/tls.crt
  key: /etc/etcd-tls/tls.key
  {{- else if and $usesTls (not .Values.etcd.external.hosts) }}
  protocol: https
  cacert: /run/encryption/ca.crt
  cert: /run/encryption/tls.crt
  key: /run/encryption/tls.key
  {{- end }}
postgresql:
  listen: 0.0.0.0:5432
  data_dir: /var/lib/postgresql/data
  pgpass: /run/postgresql/pgpass
  {{- if and $usesTls (include "tenure.postgresHasTls" .) }}
  authentication:
    {{- range list "superuser" "replication" "rewind" }}
    {{ . }}: {sslmode: require}
    {{- end }}
  {{- end }}
  parameters:
    unix_socket_directories: /run/postgresql
    {{- with include "tenure.tlsSecret" . }}
    ssl: "on"
    ssl_cert_file: /etc/tenure-tls/tls.crt
    ssl_key_file: /etc/tenure-tls/tls.key
    {{- end }}
watchdog:
  mode: "off"
tenure:
  state_dir: /var/lib/postgresql/data.tenure
  replicas_file: /etc/statefulset/replicas
  {{- if .Values.notificationSecret }}
  secrets_dir: /etc/notifications
  {{- end }}
  {{- if .Values.pgbouncer.enabled }}
  poolers:
    {{- range until (int .Values.haproxy.replicas) }}
    - postgresql://pgbouncer_admin@{{ $.Release.Name }}-proxy-{{ . }}:6432/pgbouncer
    {{- end }}
  {{- end }}
  {{- if .Values.backup.enabled }}
  backup: {{ toJson .Values.backup.settings }}
  {{- end }}
{{- end }}
