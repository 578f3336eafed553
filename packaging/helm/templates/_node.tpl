{{/* The Service and the StatefulSet of a group of pumps, or of one drainer. */}}
{{- define "node" }}
{{- $values := .root.Values }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
spec:
  clusterIP: None
  # Nodes call each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/instance: {{ .name }} }
  ports: [{ name: main, port: {{ .port }} }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
spec:
  serviceName: {{ .name }}
  replicas: {{ .replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/instance: {{ .name }} }
  template:
    metadata:
      labels: { app.kubernetes.io/instance: {{ .name }}, app.kubernetes.io/name: tidb-binlog }
    spec:
      # To stop, a node finishes its work and writes its memory to disk.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      # A Service named pump or mysql would set variables that the programs read.
      enableServiceLinks: false
      imagePullSecrets: {{ toJson $values.imagePullSecrets }}
      securityContext: { runAsNonRoot: true, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { app.kubernetes.io/instance: {{ .name }} } } }
      containers:
        - name: {{ .program }}
          image: {{ required "set image to the image of ./dev package in your registry" $values.image | quote }}
          args:
            - {{ .program }}
            - -config=/config/{{ .program }}.toml
            - -pd-urls=http{{ if $values.tlsSecret }}s{{ end }}://{{ $values.cluster }}-pd:2379
            - -node-id=$(POD)
            - -addr=0.0.0.0:{{ .port }}
            - -advertise-addr=$(POD).{{ .name }}.{{ .root.Release.Namespace }}.svc:{{ .port }}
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
