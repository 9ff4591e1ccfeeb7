{{- /* Tells the running members which pods were scaled away. An annotation would restart them. */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tenure.metadata" (list . "postgres" "replicas") | nindent 2 }}
data:
  replicas: {{ int .Values.replicas | quote }}
