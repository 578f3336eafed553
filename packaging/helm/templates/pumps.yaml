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
{{- $config := dict "configMap" (dict "name" $name) }}
{{- $groups := dict $name .Values.pump }}
{{- range $key, $group := .Values.pumpGroups }}
{{- $_ := set $groups (printf "%s-%s" $name $key) (mergeOverwrite (deepCopy $.Values.pump) $group) }}
{{- end }}
{{- $sharedService := printf "%s-pump" .Values.cluster }}
{{- if .Values.tidbMonitor }}
{{- include "service" (dict "root" $ "service" $sharedService "port" 8250) }}
{{- end }}
{{- range $name, $node := $groups }}
{{- $pumps := dict "root" $ "program" "pump" "name" $name "service" $sharedService "port" 8250 "replicas" $node.replicas "node" $node "config" $config }}
{{- if not $.Values.tidbMonitor }}
{{- include "service" (set $pumps "service" $name) }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "selector" $pumps }}
{{- include "node" $pumps }}
{{- end }}
