{{/* The labels by which a StatefulSet finds its pods. Kubernetes refuses an upgrade that changes them. */}}
{{- define "selector" }}
{{- if .root.Values.tidbMonitor }}
{{- dict "tidb-binlog/statefulset" .name | toJson }}
{{- else }}
{{- dict "app.kubernetes.io/instance" .name | toJson }}
{{- end }}
{{- end }}

{{/*
The labels of a pod. TidbMonitor takes pods whose `instance` is the cluster. It calls a pump at POD.CLUSTER-pump.NAMESPACE, and a drainer
at POD.NAME.NAMESPACE, where NAME is the label `name`:
https://github.com/pingcap/tidb-operator/blob/v1.6.1/pkg/monitor/monitor/template.go#L170-L358
The Operator manages only pods whose `name` is tidb-cluster, so it leaves these alone:
https://github.com/pingcap/tidb-operator/blob/v1.6.1/pkg/apis/label/label.go
*/}}
{{- define "labels" }}
{{- $labels := include "selector" . | fromJson }}
{{- $_ := set $labels "app.kubernetes.io/name" "tidb-binlog" }}
{{- $_ := set $labels "app.kubernetes.io/component" .program }}
{{- if .root.Values.tidbMonitor }}
{{- $_ := set $labels "app.kubernetes.io/name" .service }}
{{- $_ := set $labels "app.kubernetes.io/instance" .root.Values.cluster }}
{{- end }}
{{- toJson $labels }}
{{- end }}

{{/* The Service that gives pods their host names. With `tidbMonitor`, all groups of pumps share one. */}}
{{- define "service" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .service }}
spec:
  clusterIP: None
  # Nodes call each other before they are ready.
  publishNotReadyAddresses: true
  {{- if .root.Values.tidbMonitor }}
  selector: { app.kubernetes.io/name: {{ .service }} }
  {{- else }}
  selector: { app.kubernetes.io/instance: {{ .service }} }
  {{- end }}
  ports: [{ name: main, port: {{ .port }} }]
{{- end }}

{{/* The StatefulSet of a group of pumps, or of one drainer. */}}
{{- define "node" }}
{{- $values := .root.Values }}
{{- $scheme := ternary "http" "https" (empty $values.tlsSecret) }}
{{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/scheme" $scheme "prometheus.io/port" (toString .port) "prometheus.io/path" "/metrics" }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
spec:
  serviceName: {{ .service }}
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "selector" . }}
  template:
    metadata:
      labels: {{ include "labels" . }}
      annotations: {{ mergeOverwrite $scrape (.node.podAnnotations | default dict) | toJson }}
    spec:
      # To stop, a node finishes its work and writes its memory to disk.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      # A Service named pump or mysql would set variables that the programs read.
      enableServiceLinks: false
      imagePullSecrets: {{ toJson $values.imagePullSecrets }}
      securityContext: { runAsNonRoot: true, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: {{ include "selector" . }} } }
      {{- range $key, $value := pick .node "nodeSelector" "tolerations" "affinity" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      containers:
        - name: {{ .program }}
          image: {{ required "set image to the name of the OCI image in your registry" $values.image | quote }}
          args:
            - {{ .program }}
            - -config=/config/{{ .program }}.toml
            - -pd-urls={{ join "," $values.pdUrls | default (printf "%s://%s-pd:2379" $scheme $values.cluster) }}
            - -node-id=$(POD)
            - -addr=0.0.0.0:{{ .port }}
            - -advertise-addr=$(POD).{{ .service }}.{{ .root.Release.Namespace }}.svc:{{ .port }}
            - -data-dir=/data/{{ .program }}
            {{- range .node.args }}
            - {{ quote . }}
            {{- end }}
          env: [{ name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
          {{- with .node.envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          ports: [{ name: main, containerPort: {{ .port }} }]
          # The recovery after a crash can take minutes.
          startupProbe: { tcpSocket: { port: main }, periodSeconds: 5, failureThreshold: 360 }
          # Not /health: it fails while a capture waits for TiKV, and a restart would make that worse.
          livenessProbe: { tcpSocket: { port: main }, periodSeconds: 30 }
          readinessProbe:
            {{- if $values.tlsSecret }}
            # The kubelet has no client certificate.
            tcpSocket: { port: main }
            {{- else }}
            httpGet: { port: main, path: /ready }
            {{- end }}
          resources: {{ .node.resources | default dict | toJson }}
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /config, readOnly: true }
            {{- if $values.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - {{ set .config "name" "config" | toJson }}
        {{- with $values.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }} } }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .node.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .node.storage | default "20Gi" }} } }
{{- end }}
