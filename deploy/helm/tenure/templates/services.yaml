{{- range $suffix, $target := dict "rw" "primary" "ro" "replicas" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tenure.metadata" (list $ "proxy" $suffix) | nindent 2 }}
  annotations: {{ toJson $.Values.service.annotations }}
spec:
  type: {{ $.Values.service.type }}
  {{- range $key, $value := pick $.Values.service "externalTrafficPolicy" "trafficDistribution" }}
  {{- if $value }}
  {{ $key }}: {{ $value }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "tenure.selector" (list $ "proxy") | nindent 4 }}
  ports:
    - {name: postgres, port: 5432, targetPort: {{ $target }}}
    {{- if and $.Values.pgbouncer.enabled (eq $suffix "rw") }}
    - {name: pgbouncer, port: 6432, targetPort: pgbouncer}
    {{- end }}
{{- end }}
