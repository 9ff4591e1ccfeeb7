{{- $name := print .Release.Name "-encryption" }}
{{- $stage := include "tenure.stage" . }}
{{- $own := (.Values.encryption).existingSecret }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}

{{- if and .Release.IsInstall (include "tenure.offline" .) }}
{{- if eq ((.Values.encryption).stage | default "auto") "auto" }}
{{- fail "helm template cannot tell a new cluster from an existing one: set encryption.stage to required for a new one, or to none for one that has no TLS yet (docs/guide/kubernetes.md)" }}
{{- end }}
{{- if and (ne $stage "none") (or (not $own) (eq (include "tenure.tlsSecret" .) (print .Release.Name "-generated-tls"))) }}
{{- fail "helm template would generate new certificates every time: set encryption.existingSecret and tls.existingSecret (docs/guide/kubernetes.md)" }}
{{- end }}
{{- else }}

{{- /* The stages that exist now. A rolling update that has not finished leaves pods at an earlier one. */}}
{{- $present := dict }}
{{- with include "tenure.formerStage" . }}
{{- $_ := set $present "the cluster" . }}
{{- end }}
{{- range $component, $count := dict "etcd" 3 "postgres" .Values.replicas "proxy" .Values.haproxy.replicas }}
{{- range until (int $count) }}
{{- with lookup "v1" "Pod" $.Release.Namespace (printf "%s-%s-%d" $.Release.Name $component .) }}
{{- $_ := set $present (print "pod " .metadata.name) (dig "metadata" "annotations" "tenure/encryption" "none" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $what, $its := $present }}
{{- if not (has (sub (include "tenure.rank" $stage) (include "tenure.rank" $its) | int) (list -1 0 1)) }}
{{- fail (printf "%s has the encryption stage %s, and could not reach pods at %s: take encryption.stage through none, offered, preferred and required one at a time, with --wait" $what $its $stage) }}
{{- end }}
{{- if and (ne $its "none") (not $own) (not (hasKey $data "tls.key")) }}
{{- fail (printf "%s uses a CA that the Secret %s lacks, and would not trust a new one: restore that Secret, or set encryption.existingSecret" $what $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if not (or $own (eq $stage "none") (hasKey $data "tls.key")) }}
{{- $ca := genCA (print .Release.Name " members") 10950 }}
{{- $data = dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "tenure.metadata" (list . "postgres" "encryption") | nindent 2 }}
  annotations:
    # etcd's volumes outlive the release, and they hold the URLs of this stage.
    helm.sh/resource-policy: keep
data: {{ set $data "stage" (b64enc $stage) | toJson }}
