{{- if not .Values.existingSecret }}
{{- $current := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-passwords")).data | default dict }}
{{- if and (not $current) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-postgres-0" .Release.Name)) }}
{{- fail (printf "the data volumes exist, but the Secret %s-passwords does not, and new passwords would not match: set existingSecret, or delete the volume claims" .Release.Name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "tenure.metadata" (list . "postgres" "passwords") | nindent 2 }}
  annotations:
    # The data volumes outlive the release, so their passwords must too.
    helm.sh/resource-policy: keep
data:
  {{- range list "superuser" "replication" "rewind" "restapi" "pgbouncer" "application" }}
  {{ . }}: {{ get $current . | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
