{{- /* A standby cluster accepts no writes, so the hook would never end. */}}
{{- $dcs := (.Values.config.bootstrap | default dict).dcs | default dict }}
{{- if and .Values.pgbouncer.enabled (not $dcs.standby_cluster) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tenure.metadata" (list . "pgbouncer-role") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    metadata:
      labels:
        {{- include "tenure.selector" (list . "pgbouncer-role") | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "tenure.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: psql
          {{- include "tenure.container" (list . .Values.pgbouncer) | nindent 10 }}
          command: [tini, --, sh, -euc, {{ .Files.Get "files/create-pgbouncer-role.sh" | toJson }}]
          env:
            - {name: PGHOST, value: {{ .Release.Name }}-rw}
            - {name: PGPORT, value: "5432"}
            - {name: PGUSER, value: postgres}
            - name: PROXIES
              value: "{{ range until (int .Values.haproxy.replicas) }}{{ $.Release.Name }}-proxy-{{ . }} {{ end }}"
          volumeMounts:
            - {name: passwords, mountPath: /etc/passwords}
      volumes:
        - {name: passwords, secret: {secretName: {{ include "tenure.secretName" . }}}}
{{- end }}
