apiVersion: v2
name: tidb-binlog
description: Pumps and drainers beside a cluster of the TiDB Operator
version: 0.5.0
appVersion: 0.5.0
