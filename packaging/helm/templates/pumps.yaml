{{- $name := printf "%s-pump" .Release.Name }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  pump.toml: |
    [security]
    {{- if .Values.tlsSecret }}
    ssl-ca = "/tls/ca.crt"
    ssl-cert = "/tls/tls.crt"
    ssl-key = "/tls/tls.key"
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/instance: {{ $name }} }
{{- $config := dict "configMap" (dict "name" $name) }}
{{- include "node" (dict "root" $ "program" "pump" "name" $name "port" 8250 "replicas" .Values.pump.replicas "node" .Values.pump "config" $config) }}
