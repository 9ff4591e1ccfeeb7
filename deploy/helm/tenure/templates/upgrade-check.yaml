{{- /*
With podManagementPolicy Parallel, a rolling update starts at the highest pod and does not look at lower ones.
It waits for a higher pod, so an upgrade that repairs a failed one is not refused.
*/}}
{{- if .Release.IsUpgrade }}
{{- $counts := dict "etcd" (empty .Values.etcd.external.hosts | ternary 3 0) "postgres" .Values.replicas "proxy" .Values.haproxy.replicas }}
{{- range $component, $count := $counts }}
{{- $down := "" }}
{{- range until (int $count) }}
{{- with lookup "v1" "Pod" $.Release.Namespace (printf "%s-%s-%d" $.Release.Name $component .) }}
{{- $ready := false }}
{{- range dig "status" "conditions" list . }}
{{- $ready = or $ready (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if and $ready (not .metadata.deletionTimestamp) }}
{{- if $down }}
{{- fail (printf "pod %[1]s is not ready, and a rolling update would stop %[2]s too: repair it first, or accept the outage with: kubectl -n %[3]s annotate pod %[1]s tenure/ignore-unready=true" $down .metadata.name $.Release.Namespace) }}
{{- end }}
{{- else if ne (dig "metadata" "annotations" "tenure/ignore-unready" "" .) "true" }}
{{- $down = .metadata.name }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
