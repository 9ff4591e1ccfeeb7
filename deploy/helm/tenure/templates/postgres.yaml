{{- $files := dict "tenure.yml" (include "tenure.config" .) }}
{{- $restore := .Values.backup.restore }}
{{- $hasCertificate := include "tenure.atLeast" (list . "offered") }}
{{- $etcd := .Values.etcd.external -}}
{{ include "tenure.statefulSet" (list . "postgres" .Values.replicas $files) }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- if or .Values.zoneTags .Values.serviceAccountName }}
      serviceAccountName: {{ include "tenure.serviceAccount" . }}
      {{- end }}
      containers:
        - name: postgres
          {{- include "tenure.container" (list . .Values) | nindent 10 }}
          command: [tini, --, sh, -euc, {{ .Files.Get "files/start-tenure.sh" | toJson }}]
          env: &env
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: TENURE_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            # Members use pod addresses, so that replication and failover do not depend on DNS.
            - {name: TENURE_POSTGRESQL_CONNECT_ADDRESS, value: "$(POD_IP):5432"}
            - {name: TENURE_RESTAPI_CONNECT_ADDRESS, value: "$(POD_IP):8008"}
            - {name: TENURECTL_CONFIG_FILE, value: /etc/tenure/tenure.yml}
            {{- range $key, $user := dict "superuser" "postgres" "replication" "replicator" "rewind" "rewinder" "restapi" "operator" }}
            - {name: TENURE_{{ upper $key }}_USERNAME, value: {{ $user }}}
            - {name: TENURE_{{ upper $key }}_PASSWORD_FILE, value: /etc/passwords/{{ $key }}}
            {{- end }}
            {{- if $etcd.authSecret }}
            - {name: TENURE_ETCD3_USERNAME_FILE, value: /etc/etcd-auth/username}
            - {name: TENURE_ETCD3_PASSWORD_FILE, value: /etc/etcd-auth/password}
            {{- end }}
            {{- if .Values.pgbouncer.enabled }}
            - {name: TENURE_POOLER_PASSWORD_FILE, value: /etc/passwords/pgbouncer}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.backup.existingSecret }}
          envFrom: &envFrom
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: postgres, containerPort: 5432}
            - {name: api, containerPort: 8008}
          startupProbe:
            httpGet: {path: /liveness, port: api}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: {path: /liveness, port: api}
            # Failover does not wait for this probe, and a restart would not help an overloaded node.
            timeoutSeconds: 10
            failureThreshold: 12
            # A hung daemon cannot use the pod's long grace period.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: {path: /readiness, port: api}
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts: &mounts
            - {name: data, mountPath: /var/lib/postgresql}
            - {name: config, mountPath: /etc/tenure}
            - {name: passwords, mountPath: /etc/passwords}
            - {name: replicas, mountPath: /etc/statefulset}
            - {name: run, mountPath: /run/postgresql}
            - {name: tmp, mountPath: /tmp}
            - {name: shm, mountPath: /dev/shm}
            {{- if $hasCertificate }}
            - {name: certificate, mountPath: /run/encryption}
            {{- end }}
            {{- with include "tenure.tlsSecret" . }}
            - {name: tenure-tls, mountPath: /etc/tenure-tls}
            {{- end }}
            {{- if $etcd.tlsSecret }}
            - {name: etcd-tls, mountPath: /etc/etcd-tls}
            {{- end }}
            {{- if $etcd.authSecret }}
            - {name: etcd-auth, mountPath: /etc/etcd-auth}
            {{- end }}
            {{- if .Values.notificationSecret }}
            - {name: notifications, mountPath: /etc/notifications}
            {{- end }}
            {{- if .Values.backup.existingClaim }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      {{- if or $hasCertificate .Values.zoneTags $restore.from }}
      initContainers:
      {{- end }}
        {{- if $hasCertificate }}
        {{- include "tenure.certificateContainer" (list . .Values "/run/encryption") | nindent 8 }}
        {{- end }}
        {{- if .Values.zoneTags }}
        - name: zone
          {{- include "tenure.container" (list . .Values) | nindent 10 }}
          command: [node, --input-type=module, --eval, {{ .Files.Get "files/read-zone.mjs" | toJson }}]
          env:
            - {name: NODE_EXTRA_CA_CERTS, value: /etc/kubernetes/ca.crt}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          volumeMounts:
            - {name: api-access, mountPath: /etc/kubernetes}
            - {name: run, mountPath: /run/postgresql}
        {{- end }}
        {{- if $restore.from }}
        - name: restore
          {{- include "tenure.container" (list . .Values) | nindent 10 }}
          command: [tini, --, sh, -euc, {{ .Files.Get "files/restore.sh" | toJson }}, restore]
          args:
            - {{ print "--from=" $restore.from | toJson }}
            {{- if eq $restore.target "end" }}
            - --end
            {{- else }}
            - {{ print (regexMatch "^[[:xdigit:]]+/" $restore.target | ternary "--lsn=" "--time=") $restore.target | toJson }}
            {{- end }}
          env: *env
          {{- if .Values.backup.existingSecret }}
          envFrom: *envFrom
          {{- end }}
          volumeMounts: *mounts
        {{- end }}
      volumes:
        {{- include "tenure.configVolume" $files | nindent 8 }}
        - {name: passwords, secret: {secretName: {{ include "tenure.secretName" . }}}}
        - {name: replicas, configMap: {name: {{ .Release.Name }}-replicas, optional: true}}
        - {name: run, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
        {{- if $hasCertificate }}
        {{- include "tenure.certificateVolumes" . | nindent 8 }}
        {{- end }}
        {{- with include "tenure.tlsSecret" . }}
        - {name: tenure-tls, secret: {secretName: {{ quote . }}, defaultMode: 0640}}
        {{- end }}
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: {{ quote .Values.sharedMemory }}}}
        {{- with $etcd.tlsSecret }}
        - {name: etcd-tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with $etcd.authSecret }}
        - {name: etcd-auth, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with .Values.notificationSecret }}
        # A missing Secret must not keep PostgreSQL from starting.
        - {name: notifications, secret: {secretName: {{ quote . }}, optional: true}}
        {{- end }}
        {{- with .Values.backup.existingClaim }}
        - {name: backup, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- if .Values.zoneTags }}
        - name: api-access
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  {{- include "tenure.dataClaim" .Values.storage | nindent 2 }}
---
{{ include "tenure.disruptionBudget" (list . "postgres") }}
{{- include "tenure.podServices" (list . "postgres" .Values.replicas (dict "postgres" 5432 "api" 8008)) }}
