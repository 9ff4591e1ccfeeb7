{{- $files := dict "haproxy.cfg" (include "tenure.haproxy" .) "tenure.lua" (.Files.Get "files/tenure.lua") }}
{{- $ports := dict "primary" 5000 "replicas" 5001 }}
{{- if .Values.pgbouncer.enabled }}
{{- $_ := set $files "pgbouncer.ini" (include "tenure.pgbouncer" .) }}
{{- $_ := set $ports "pgbouncer" 6432 }}
{{- end -}}
# A StatefulSet, because the daemons address each PgBouncer by name.
{{ include "tenure.statefulSet" (list . "proxy" .Values.haproxy.replicas $files) }}
      terminationGracePeriodSeconds: {{ add 5 .Values.haproxy.drainSeconds }}
      containers:
        - name: haproxy
          {{- include "tenure.container" (list . .Values.haproxy) | nindent 10 }}
          command: [haproxy, -W, -db, -f, /etc/proxy/haproxy.cfg]
          ports:
            - {name: primary, containerPort: 5000}
            - {name: replicas, containerPort: 5001}
            - {name: stats, containerPort: 7000}
          livenessProbe:
            httpGet: {path: /, port: stats}
            timeoutSeconds: 5
          # Ready once it has found a running member. It stays ready during a failover.
          readinessProbe:
            httpGet: {path: /ready, port: stats}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, {{ .Files.Get "files/drain-haproxy.sh" | toJson }}]
          volumeMounts:
            - {name: config, mountPath: /etc/proxy}
        {{- if .Values.pgbouncer.enabled }}
        - name: pgbouncer
          {{- include "tenure.container" (list . (merge (pick .Values.haproxy "image") .Values.pgbouncer)) | nindent 10 }}
          command: [sh, -euc, {{ .Files.Get "files/start-pgbouncer.sh" | toJson }}]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: pgbouncer, containerPort: 6432}
          readinessProbe:
            tcpSocket: {port: pgbouncer}
            periodSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          volumeMounts:
            - {name: config, mountPath: /etc/proxy}
            - {name: passwords, mountPath: /etc/passwords}
            - {name: run, mountPath: /run/pgbouncer}
            {{- with include "tenure.tlsSecret" . }}
            - {name: tenure-tls, mountPath: /etc/tenure-tls}
            {{- end }}
        {{- end }}
      volumes:
        {{- include "tenure.configVolume" $files | nindent 8 }}
        {{- if .Values.pgbouncer.enabled }}
        - {name: run, emptyDir: {medium: Memory}}
        {{- with include "tenure.tlsSecret" . }}
        - {name: tenure-tls, secret: {secretName: {{ quote . }}, defaultMode: 0640}}
        {{- end }}
        - name: passwords
          secret:
            secretName: {{ include "tenure.secretName" . }}
            items: [{key: pgbouncer, path: pgbouncer}]
        {{- end }}
---
{{ include "tenure.disruptionBudget" (list . "proxy") }}
{{- include "tenure.podServices" (list . "proxy" .Values.haproxy.replicas $ports) }}
