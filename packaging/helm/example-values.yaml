image: registry.example.com/tidb-binlog:0.5.0
drainers:
  replica:
    configSecret: replica-settings
    args: ["-source=mysql://reader@basic-tidb:4000", -copy]
