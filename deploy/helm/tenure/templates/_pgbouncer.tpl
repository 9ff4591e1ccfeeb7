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
{{- range $key, $value := .Values.pgbouncer.settings }}
{{ $key }} = {{ kindIs "string" $value | ternary $value (toJson $value) }}
{{- end }}
{{ end }}
