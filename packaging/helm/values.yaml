# The name of the TidbCluster in this namespace.
cluster: basic
# The image of `./dev package`, in your registry.
image: ""
imagePullSecrets: []
# For a cluster with TLS: a Secret with ca.crt, tls.crt and tls.key. The certificate must serve clients and servers, and
# name *.RELEASE-pump.NAMESPACE.svc and the same for each pump group and each drainer.
tlsSecret: ""

pump:
  replicas: 2
  # Without -capture, TiDB must send binlogs.
  args: [-capture, -gc=7]
  storage: 100Gi
  storageClassName: null
  # A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
  envSecret: ""
  resources:
    requests: { cpu: "1", memory: 1Gi }

# Further pumps that capture other tables, by name. Each group takes the keys of `pump`, and inherits those that it leaves out.
# Move a table with two upgrades: first give it to the new group, then take it from the old one.
pumpGroups: {}

# By name. Each takes the keys of `pump`, except `replicas`. It needs `configSecret`: a Secret with the key drainer.toml.
# With TLS, the section [security] of that file must name the files in /tls.
drainers: {}
