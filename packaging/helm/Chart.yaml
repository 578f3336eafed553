apiVersion: v2
name: tidb-binlog
description: Pumps and drainers beside a cluster of the TiDB Operator
version: 0.2.0
appVersion: 0.2.0
