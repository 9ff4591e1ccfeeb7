{{- if not .Values.etcd.external.hosts }}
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
          command: [tini, --, sh, -euc, {{ .Files.Get "files/start-etcd.sh" | toJson }}]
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
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          # No liveness probe: a member does not respond while it waits for a quorum, and a restart would not help.
          readinessProbe:
            httpGet: {path: /health, port: client}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, {{ .Files.Get "files/keep-etcd-quorum.sh" | toJson }}]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
  {{- include "tenure.dataClaim" .Values.etcd.storage | nindent 2 }}
---
{{ include "tenure.disruptionBudget" (list . "etcd") }}
{{- include "tenure.podServices" (list . "etcd" 3 (dict "client" 2379 "peer" 2380)) }}
{{- end }}
