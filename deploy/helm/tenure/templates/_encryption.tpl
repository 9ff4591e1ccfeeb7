{{/* How far the cluster's connections are encrypted. deploy/containers/encryption-stage.sh explains the stages. */}}

{{/* The position of a stage. */}}
{{- define "tenure.rank" -}}
{{ get (dict "none" 0 "offered" 1 "preferred" 2 "required" 3) . }}
{{- end }}

{{/* Not empty under helm template, which reports every run as an installation and can look nothing up. */}}
{{- define "tenure.offline" -}}
{{ if and .Values.existingSecret (not (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt")) }}true{{ end }}
{{- end }}

{{/* The stage of the existing cluster, also after helm uninstall. Empty for a new cluster. */}}
{{- define "tenure.formerStage" -}}
{{- if or .Release.IsUpgrade (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-postgres-0" .Release.Name)) }}
{{- lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-encryption") | dig "data" "stage" "" | b64dec | default "none" }}
{{- end }}
{{- end }}

{{- define "tenure.stage" -}}
{{- $chosen := (.Values.encryption).stage | default "auto" }}
{{- if ne $chosen "auto" }}{{ $chosen }}{{ else }}{{ include "tenure.formerStage" . | default "required" }}{{ end }}
{{- end }}

{{/* Takes the root context and a stage. Not empty if the release has reached that stage. */}}
{{- define "tenure.atLeast" -}}
{{ if ge (include "tenure.rank" (include "tenure.stage" (first .))) (include "tenure.rank" (last .)) }}true{{ end }}
{{- end }}

{{/*
An init container that issues the pod's certificate. Only it gets the CA's key.
Takes the root context, the values with the pod's resources, and the directory for the certificate.
*/}}
{{- define "tenure.certificateContainer" -}}
- name: certificate
  {{- include "tenure.container" (list (first .) (pick (index . 1) "resources")) | nindent 2 }}
  command: [tenurectl, __issue-certificate, /run/authority, {{ quote (last .) }}, "$(POD)", "$(POD_IP)"]
  env:
    - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  volumeMounts:
    - {name: authority, mountPath: /run/authority}
    - {name: certificate, mountPath: /run/encryption}
{{- end }}

{{- define "tenure.certificateVolumes" -}}
- {name: certificate, emptyDir: {medium: Memory}}
- name: authority
  secret:
    secretName: {{ (.Values.encryption).existingSecret | default (print .Release.Name "-encryption") | quote }}
    items: [{key: tls.crt, path: ca.crt}, {key: tls.key, path: ca.key}]
{{- end }}
