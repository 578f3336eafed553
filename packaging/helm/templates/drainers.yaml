{{- range $key, $node := .Values.drainers }}
{{- $config := dict "secret" (dict "secretName" (required "each drainer needs a configSecret" $node.configSecret)) }}
{{- $name := printf "%s-drainer-%s" $.Release.Name $key }}
{{- $drainer := dict "root" $ "program" "drainer" "name" $name "service" $name "port" 8249 "replicas" 1 "node" $node "config" $config }}
{{- include "service" $drainer }}
{{- include "node" $drainer }}
{{- end }}
