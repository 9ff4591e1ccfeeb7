{{- define "tenure.pgbouncer" -}}
[databases]
%include /run/pgbouncer/databases.ini

[pgbouncer]
listen_addr = 0.0.0.0
listen_port = 6432
unix_socket_dir =
admin_users = pgbouncer_admin
auth_type = scram-sha-256
auth_file = /run/pgbouncer/users.txt
auth_user = pgbouncer_admin
auth_dbname = postgres
auth_query = SELECT * FROM pgbouncer.credentials($1)
{{- with include "tenure.tlsSecret" . }}
client_tls_sslmode = {{ if include "tenure.atLeast" (list $ "required") }}require{{ else }}prefer{{ end }}
client_tls_cert_file = /etc/tenure-tls/tls.crt
client_tls_key_file = /etc/tenure-tls/tls.key
{{- end }}
{{- if and (include "tenure.atLeast" (list . "preferred")) (include "tenure.postgresHasTls" .) }}
server_tls_sslmode = require
{{- end }}
{{- /* JDBC sends extra_float_digits. Ignoring it instead would meet the condition of CVE-2026-107349. */}}
track_extra_parameters = {{ .Values.pgbouncer.settings.track_extra_parameters | default "IntervalStyle" }}, extra_float_digits
{{- range $key, $value := omit .Values.pgbouncer.settings "track_extra_parameters" }}
{{ $key }} = {{ kindIs "string" $value | ternary $value (toJson $value) }}
{{- end }}
{{ end }}
