{{- range $key, $node := .Values.drainers }}
{{- $config := dict "secret" (dict "secretName" (required "each drainer needs a configSecret" $node.configSecret)) }}
{{- include "node" (dict "root" $ "program" "drainer" "name" (printf "%s-drainer-%s" $.Release.Name $key) "port" 8249 "replicas" 1 "node" $node "config" $config) }}
{{- end }}
