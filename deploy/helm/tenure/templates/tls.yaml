{{- $name := include "tenure.tlsSecret" . }}
{{- if and $name (not (.Values.tls).existingSecret) }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
{{- $services := list "rw" "ro" }}
{{- range until (int .Values.haproxy.replicas) }}
{{- $services = append $services (printf "proxy-%d" .) }}
{{- end }}
{{- $hosts := list }}
{{- range $services }}
{{- $host := printf "%s-%s" $.Release.Name . }}
{{- $qualified := printf "%s.%s" $host $.Release.Namespace }}
{{- $hosts = concat $hosts (list $host $qualified (print $qualified ".svc") (print $host "." (include "tenure.domain" $))) }}
{{- end }}
{{- $ca := genCA (print .Release.Name " CA") 3650 }}
{{- $server := genSignedCert (first $hosts) nil $hosts 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $server.Cert) "tls.key" (b64enc $server.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  {{- include "tenure.metadata" (list . "postgres" "generated-tls") | nindent 2 }}
  annotations:
    # Clients still trust this CA after a reinstallation.
    helm.sh/resource-policy: keep
data: {{ toJson $data }}
{{- end }}
