# The name of the TidbCluster in this namespace.
cluster: basic
# The addresses of PD. Default: CLUSTER-pd:2379, as Operator 1 names the Service. Operator 2 names it after the PDGroup, so write
# [http://pd-pd:2379] for the group `pd`, or https with TLS:
# https://github.com/pingcap/tidb-operator/blob/42684baa3d1c8cb9c4e37e70a96372b096b99a13/pkg/controllers/pdgroup/tasks/util.go#L24
pdUrls: []
# Give the pods the labels and host names by which a TidbMonitor of Operator 1 finds them. All pumps then share the Service CLUSTER-pump,
# so the TidbCluster must have no `spec.pump`, which uses that name.
# Kubernetes cannot change these labels in place. To switch later, delete the release's StatefulSets, and upgrade. Their volumes stay, but
# all nodes are down in between.
tidbMonitor: false
# The released OCI image, in your registry.
image: ""
imagePullSecrets: []
# For a cluster with TLS: a Secret with ca.crt, tls.crt and tls.key. The certificate must serve clients and servers, and
# name *.RELEASE-pump.NAMESPACE.svc and the same for each pump group and each drainer.
# With tidbMonitor, the pumps need *.CLUSTER-pump.NAMESPACE.svc instead, and each name is also needed without .svc.
tlsSecret: ""

pump:
  replicas: 2
  # Without -capture, TiDB must send binlogs: set `spec.tidb.binlogEnabled: true` in the TidbCluster. By default, that is on only while the
  # Operator runs pumps of its own:
  # https://github.com/pingcap/tidb-operator/blob/v1.6.1/pkg/apis/pingcap/v1alpha1/tidbcluster.go#L1076
  args: [-capture, -gc=7, -save-dropped=20GiB]
  storage: 100Gi
  storageClassName: null
  # A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
  envSecret: ""
  resources:
    requests: { cpu: "1", memory: 1Gi }
  # Added to the annotations prometheus.io/…, which every pod has.
  podAnnotations: {}
  # As in a pod's spec.
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Further pumps that capture other tables, by name. Each group takes the keys of `pump`, and inherits those that it leaves out.
# Move a table with two upgrades: first give it to the new group, then take it from the old one.
pumpGroups: {}

# By name. Each takes the keys of `pump`, except `replicas`, but inherits none. It needs `configSecret`: a Secret with the key drainer.toml.
# With TLS, the section [security] of that file must name the files in /tls.
drainers: {}
