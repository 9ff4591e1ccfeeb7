{{/* Pod settings for the restricted profile, and node selection. */}}
{{- define "tenure.pod" -}}
automountServiceAccountToken: false
{{- /* Service links would define variables that etcd and Tenure take for settings. */}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root context and the values that hold the container's image and resources. */}}
{{- define "tenure.container" -}}
{{- $values := (first .).Values -}}
image: {{ (last .).image | default $values.image | quote }}
imagePullPolicy: {{ $values.imagePullPolicy }}
resources: {{ toJson (last .).resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The start of a StatefulSet. Takes the root context, the component, replicas and files for tenure.configVolume. */}}
{{- define "tenure.statefulSet" -}}
{{- $root := first . }}
{{- $selector := include "tenure.selector" . | fromYaml }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
{{- $stage := include "tenure.stage" $root }}
{{- $annotations := eq $stage "none" | ternary (dict) (dict "tenure/encryption" $stage) }}
{{- $preferred := list }}
{{- if ne $root.Values.antiAffinity "required" }}
{{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $term) }}
{{- end }}
{{- /* A lost node's proxy gets connections until Kubernetes notices, which would prolong a failover. */}}
{{- if eq (index . 1) "proxy" }}
{{- $members := dict "matchLabels" (include "tenure.selector" (list $root "postgres") | fromYaml) }}
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members }}
{{- $preferred = append $preferred (dict "weight" 50 "podAffinityTerm" $apart) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tenure.metadata" (slice . 0 2) | nindent 2 }}
spec:
  serviceName: {{ $root.Release.Name }}-{{ index . 1 }}
  replicas: {{ index . 2 }}
  {{- /* After a full stop, the first pod may need the others to become ready. */}}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ toJson $selector }}
      annotations:
        {{- merge $annotations (last .) $root.Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "tenure.pod" $root | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq $root.Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- end }}
          {{- with $preferred }}
          preferredDuringSchedulingIgnoredDuringExecution: {{ toJson . }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ $root.Values.zoneSpread }}
          labelSelector:
            matchLabels: {{ toJson $selector }}
{{- end }}

{{/*
Configuration files are annotations of the pod. With a ConfigMap, a container that restarts during a rolling
update would read the new files in a pod that still has the old image and volumes.
*/}}
{{- define "tenure.configVolume" -}}
- name: config
  downwardAPI:
    items:
      {{- range $name, $_ := . }}
      - {path: {{ $name }}, fieldRef: {fieldPath: "metadata.annotations['{{ $name }}']"}}
      {{- end }}
{{- end }}

{{- define "tenure.dataClaim" -}}
volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests:
          storage: {{ quote .size }}
{{- end }}

{{- define "tenure.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tenure.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
{{- end }}

{{/*
The headless Service and one Service per pod. Takes the root context, the component, replicas and ports by name.
DNS caches keep a replaced pod's old address, usually for 30 s, but the address of its Service never changes.
*/}}
{{- define "tenure.podServices" }}
{{- $root := first . }}
{{- $component := index . 1 }}
{{- $suffixes := list $component }}
{{- range until (int (index . 2)) }}
{{- $suffixes = append $suffixes (printf "%s-%d" $component .) }}
{{- end }}
{{- range $suffixes }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tenure.metadata" (list $root $component .) | nindent 2 }}
spec:
  {{- if eq . $component }}
  clusterIP: None
  {{- end }}
  {{- /* A terminating leader must stay reachable during its switchover. */}}
  publishNotReadyAddresses: true
  selector:
    {{- include "tenure.selector" $ | nindent 4 }}
    {{- if ne . $component }}
    statefulset.kubernetes.io/pod-name: {{ $root.Release.Name }}-{{ . }}
    {{- end }}
  ports:
    {{- range $name, $port := last $ }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
{{- end }}
{{- end }}
