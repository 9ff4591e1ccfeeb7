{{- /* Rules that values.schema.json cannot express or explain. */}}
{{- if not .Values.image }}
{{- fail "image is not set: build and push the image (docs/guide/kubernetes.md), then pass --set image=REPOSITORY:TAG" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
{{- fail "the release name becomes part of Service names: use at most 40 letters, digits and hyphens, starting with a letter" }}
{{- end }}
{{- with .Values.etcd.external }}
{{- if and (or .tlsSecret .authSecret) (not .hosts) }}
{{- fail "etcd.external.tlsSecret and authSecret need etcd.external.hosts" }}
{{- end }}
{{- end }}
{{- with .Values.haproxy.idleTimeout }}
{{- $seconds := get (dict "s" 1 "m" 60 "h" 3600 "d" 86400) (regexFind "[a-z]" .) | mul (regexFind "[0-9]+" . | atoi) }}
{{- if gt $seconds 2073600 }}
{{- fail "haproxy.idleTimeout is too long for HAProxy: use at most 24d" }}
{{- end }}
{{- end }}
{{- if and .Values.service.externalTrafficPolicy (eq .Values.service.type "ClusterIP") }}
{{- fail "service.externalTrafficPolicy needs service.type NodePort or LoadBalancer" }}
{{- end }}
{{- with .Values.backup }}
{{- if and .restore.from (or (not .enabled) (gt (int $.Values.replicas) 1)) }}
{{- fail "backup.restore.from needs backup.enabled and replicas=1; clear it after the restore to add members" }}
{{- end }}
{{- if and .enabled (not .existingClaim) (not (dig "options" "repo1-type" "" .settings)) }}
{{- fail "backup.enabled needs a repository: set backup.existingClaim, or repo1-type in backup.settings.options" }}
{{- end }}
{{- end }}
{{- $fixed := dict "restapi" (list "listen" "connect_address" "authentication" "certfile") "postgresql" (list "listen" "connect_address" "authentication" "data_dir") }}
{{- range $section, $keys := $fixed }}
{{- range $keys }}
{{- if hasKey (get $.Values.config $section | default dict) . }}
{{- fail (printf "config.%s.%s cannot be set: the chart's probes, Services and volumes depend on it" $section .) }}
{{- end }}
{{- end }}
{{- end }}
