{{- if not .Values.etcd.external.hosts }}
{{- $hasCertificate := include "tenure.atLeast" (list . "offered") }}
{{- $peers := list }}
{{- range until 3 }}
{{- $peers = append $peers (printf "%[1]s-etcd-%[2]d=http://%[1]s-etcd-%[2]d:2380" $.Release.Name .) }}
{{- end }}
{{- include "tenure.statefulSet" (list . "etcd" 3 (dict)) }}
      # The longest wait of the preStop hook.
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      containers:
        - name: etcd
          {{- include "tenure.container" (list . .Values.etcd) | nindent 10 }}
          command: [tini, --, {{ if $hasCertificate }}/usr/lib/tenure/containers/etcd.sh, {{ end }}sh, -euc, {{ .Files.Get "files/start-etcd.sh" | toJson }}]
          env:
            - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ETCD_DATA_DIR, value: /var/lib/etcd/data}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(ETCD_NAME):2379"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(ETCD_NAME):2380"}
            - {name: ETCD_INITIAL_CLUSTER, value: {{ join "," $peers | quote }}}
            - {name: ETCD_INITIAL_CLUSTER_TOKEN, value: "{{ .Release.Namespace }}/{{ .Release.Name }}"}
            - {name: ETCD_AUTO_COMPACTION_RETENTION, value: 1h}
            - {name: ETCDCTL_ENDPOINTS, value: {{ include "tenure.etcdHosts" . | quote }}}
            {{- if $hasCertificate }}
            # etcd.sh changes the URLs above for this stage.
            - {name: TENURE_ENCRYPTION, value: {{ include "tenure.stage" . }}}
            # For the probe, which has no certificate. This port serves only /health and /metrics.
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            {{- end }}
            {{- if include "tenure.atLeast" (list . "preferred") }}
            {{- range $name, $file := dict "CACERT" "ca.crt" "CERT" "tls.crt" "KEY" "tls.key" }}
            - {name: ETCDCTL_{{ $name }}, value: "/run/encryption/$(ETCD_NAME)/{{ $file }}"}
            {{- end }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          # No liveness probe: a member does not respond while it waits for a quorum, and a restart would not help.
          readinessProbe:
            httpGet: {path: /health, port: {{ if $hasCertificate }}2381{{ else }}client{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, {{ .Files.Get "files/keep-etcd-quorum.sh" | toJson }}]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
      {{- if $hasCertificate }}
            - {name: certificate, mountPath: /run/encryption}
      initContainers:
        {{- include "tenure.certificateContainer" (list . .Values.etcd "/run/encryption/$(POD)") | nindent 8 }}
      volumes:
        {{- include "tenure.certificateVolumes" . | nindent 8 }}
      {{- end }}
  {{- include "tenure.dataClaim" .Values.etcd.storage | nindent 2 }}
---
{{ include "tenure.disruptionBudget" (list . "etcd") }}
{{- include "tenure.podServices" (list . "etcd" 3 (dict "client" 2379 "peer" 2380 "peer-tls" 2382)) }}
{{- end }}
