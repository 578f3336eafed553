# Prometheus rules for TiDB Binlog. docs/operate/monitoring.md explains them.
groups:
  - name: tidb-binlog
    rules:
      # A Pushgateway keeps the metrics of a dead node for ever. These are the nodes whose metrics do not count.
      - record: binlog:stopped_pushing
        expr: time() - push_time_seconds{job="binlog"} > 120

      # A dead pump has no metrics. It stays known for as long as Prometheus tries to reach it.
      - record: binlog:pump_known
        expr: |
          group by (cluster_id, job, instance) (binlog_pump_ready)
          or (last_over_time(binlog:pump_known[1d]) and on (job, instance) up == 0)

      # Pumps report all nodes in the registry. So a dead node has a lag, too, until it is offline.
      - record: binlog:lag_seconds
        expr: |
          time() - max by (cluster_id, kind, node_id) (
            binlog_node_position_timestamp_seconds{state!="offline"} unless on (job, instance) binlog:stopped_pushing
          )

      - record: binlog:disk_room_bytes
        expr: |
          min by (cluster_id, kind, node_id, path) (
            binlog_node_disk_room_bytes unless on (job, instance) binlog:stopped_pushing
          )

      - record: binlog:history_start_seconds
        expr: |
          max by (cluster_id, node_id) (
            binlog_pump_history_start_timestamp_seconds unless on (job, instance) binlog:stopped_pushing
          )

      # Yesterday's retention. So a longer one does not count at once, and a shorter one is noticed.
      # To promise a fixed time, write for example: 0 * binlog:history_start_seconds + 30 * 86400
      - record: binlog:promised_history_seconds
        expr: |
          min by (cluster_id, node_id) (last_over_time(binlog_pump_retention_seconds[1d] offset 1d))
          or min by (cluster_id, node_id) (min_over_time(binlog_pump_retention_seconds[1d]))

      # A pump whose disk hangs is ready, but all its writes fail. An idle pump has no failed writes.
      - alert: BinlogNoPumpTakesWrites
        expr: |
          group by (cluster_id) (last_over_time(binlog:pump_known[1d]))
          unless on (cluster_id) (
            binlog_pump_ready == 1
            unless on (job, instance) binlog:stopped_pushing
            unless on (job, instance) (
              rate(binlog_pump_rpc_duration_seconds_count{method="WriteBinlog", label="fail"}[2m]) > 0.05
              and on (job, instance)
              rate(binlog_pump_rpc_duration_seconds_count{method="WriteBinlog", label="succ"}[2m]) == 0
            )
          )
        for: 1m
        labels: { severity: critical, reason: pumps }
        annotations:
          summary: No pump of cluster {{ $labels.cluster_id }} takes writes.
          description: >-
            TiDB cannot commit, or with ignore-error it commits without binlogs. Run `binlogctl doctor`. Start the pumps
            that are down. Open http://PUMP/ of the others: it says why they refuse writes. If TiDB has ignore-error,
            make it write binlogs again (http://TIDB:10080/binlog/recover), and then take a full backup.

      - alert: BinlogNoPumpTakesWrites
        expr: absent_over_time(binlog:pump_known[1d])
        for: 15m
        labels: { severity: critical, reason: unseen }
        annotations:
          summary: Prometheus sees no pump.
          description: >-
            No other alert of TiDB Binlog can fire. Start the pumps, or add their addresses to the targets of Prometheus.

      # A node that gains on the clock needs no help. Neither does a first copy that writes rows.
      - alert: BinlogLagGrows
        expr: |
          binlog:lag_seconds > 600 unless binlog:lag_seconds < (binlog:lag_seconds offset 3m) - 10
          unless on (cluster_id, kind, node_id) (
            max_over_time(binlog_drainer_first_copy_rows[5m]) > max_over_time(binlog_drainer_first_copy_rows[1h] offset 5m)
          )
        for: 5m
        labels: { severity: critical, reason: node }
        annotations:
          summary: >-
            The {{ $labels.kind }} {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} is
            {{ $value | humanizeDuration }} behind, and does not catch up.
          description: >-
            Look at pumps first: drainers wait for them. Open http://NODE/: it says what the node waits for. If the node
            is down, the end of its log says why. If it is gone for good, take it offline with binlogctl.

      # The longest archive-interval is one hour.
      - alert: BinlogLagGrows
        expr: |
          (binlog_pump_archive_lag_seconds > 2 * 3600 unless on (job, instance) binlog:stopped_pushing)
          * on (job, instance) group_left (cluster_id, node_id) group by (job, instance, cluster_id, node_id) (binlog_pump_ready)
        for: 5m
        labels: { severity: critical, reason: archive }
        annotations:
          summary: >-
            The archive of pump {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} is
            {{ $value | humanizeDuration }} behind.
          description: >-
            The newer binlogs are only on the pump's disk, and GC keeps them. Search the pump's log for
            "cannot upload to the archive", and repair the bucket, the credentials or the network.

      # A gap stays for as long as the binlogs around it. The alert ends a day after the gap appeared or grew.
      - alert: BinlogGap
        expr: |
          max by (cluster_id, node_id) (last_over_time(binlog_pump_gaps[1h]))
            > min by (cluster_id, node_id) (min_over_time(binlog_pump_gaps[1d]))
          or max by (cluster_id, node_id) (last_over_time(binlog_pump_newest_gap_timestamp_seconds[1h]))
            > min by (cluster_id, node_id) (min_over_time(binlog_pump_newest_gap_timestamp_seconds[1d]))
          or max by (cluster_id, node_id) (last_over_time(binlog_pump_newest_gap_timestamp_seconds[1h])) > 0
            > time() - 86400
        labels: { severity: critical }
        annotations:
          summary: Pump {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} has a new gap. Binlogs are missing.
          description: >-
            Drainers stop at the gap, and a restore across it is incomplete. http://PUMP/ shows its interval and its
            reason. Take a full backup now. Then start the drainers with the -accept-gap that their error names. A
            drainer with -source repairs its downstream itself; repair the others first. A pump that has replaced one
            of the Go implementation always has a gap. `binlogctl doctor` says whether a drainer needs those binlogs.

      # Pumps that capture the same table report the same accident. With binlogs, each has a part of a loop.
      - alert: BinlogAccident
        expr: |
          max by (cluster_id, table, accident, commit_ts, command) (
            binlog_pump_accident_timestamp_seconds unless on (job, instance) binlog:stopped_pushing
          )
          or on (cluster_id, table) max by (cluster_id, table, accident, command) (
            binlog_pump_incident_timestamp_seconds unless on (job, instance) binlog:stopped_pushing
          )
        labels: { severity: warning }
        annotations:
          summary: An unusual {{ $labels.accident }} has hit {{ $labels.table }} in cluster {{ $labels.cluster_id }}.
          description: >-
            If it was a mistake, run `reparo rescue -live mysql://USER@HOST:PORT` now, with the address of your TiDB.
            It keeps TiKV from deleting the old rows, shows what has happened, and asks before it changes anything.

      - alert: BinlogDropNotSaved
        expr: |
          (binlog_pump_unsaved_timestamp_seconds > 0) > time() - 3600
          unless on (job, instance) binlog:stopped_pushing
        labels: { severity: warning }
        annotations:
          summary: Pump {{ $labels.instance }} has not saved what a DDL has removed.
          description: >-
            binlogctl doctor names the table and the reason. If the DDL was a mistake, run
            `reparo rescue -live mysql://USER@HOST:PORT` now. TiKV deletes the data within the hour.

      - alert: BinlogTableInDoubt
        expr: max by (cluster_id, node_id) (last_over_time(binlog_drainer_tables_in_doubt[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $value }} tables of drainer {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} may differ from the
            source.
          description: >-
            http://DRAINER/ names the tables, the reasons, and the repairs that are running. For any other table, run
            binlogctl copy-table, or make it equal yourself and run binlogctl trust.

      - alert: BinlogTableNotProven
        expr: |
          max by (cluster_id, node_id, table) (binlog_drainer_table_equal_timestamp_seconds)
          < on (cluster_id, node_id) group_left ()
          time() - 2 * max by (cluster_id, node_id) (binlog_drainer_compare_interval_seconds)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: >-
            Table {{ $labels.table }} of drainer {{ $labels.node_id }} of cluster {{ $labels.cluster_id }}
            {{ if $value }}is only equal as of {{ $value | humanizeTimestamp }}{{ else }}was never equal{{ end }}.
          description: binlogctl compare says how it differs, or why it cannot be compared.

      # The room must shrink in two periods in a row, so one large file does not count. The lowest value of each hour is
      # compared, because GC frees space in steps. The shorter periods find a disk that ends within two hours.
      - alert: BinlogDiskEnds
        expr: |
          binlog:disk_room_bytes <= 0
          or (
            binlog:disk_room_bytes < 12 * (
              min_over_time(binlog:disk_room_bytes[1h] offset 2h) - min_over_time(binlog:disk_room_bytes[1h]))
            < 12 * (
              min_over_time(binlog:disk_room_bytes[1h] offset 4h) - min_over_time(binlog:disk_room_bytes[1h] offset 2h))
          ) or (
            binlog:disk_room_bytes < 12 * (
              min_over_time(binlog:disk_room_bytes[5m] offset 10m) - min_over_time(binlog:disk_room_bytes[5m]))
            < 12 * (
              min_over_time(binlog:disk_room_bytes[5m] offset 20m) - min_over_time(binlog:disk_room_bytes[5m] offset 10m))
          )
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            The disk of {{ $labels.kind }} {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} is full within a day.
            {{ $labels.path }} has room for {{ $value | humanize1024 }}B.
          description: >-
            Free space, or enlarge the disk. For a pump, http://PUMP/ shows what keeps GC from deleting: a drainer or an
            archive that is behind, or a hold. Otherwise shorten gc. For a drainer's files, shorten retention-time.

      # The history is short, and it once began earlier. That of a new pump is short, too, but its start does not move.
      - alert: BinlogHistoryTooShort
        expr: |
          time() - binlog:history_start_seconds < binlog:promised_history_seconds - 600
          and binlog:history_start_seconds > min_over_time(binlog:history_start_seconds[1d]) + 600
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            Pump {{ $labels.node_id }} of cluster {{ $labels.cluster_id }} has lost old binlogs. Its history is only
            {{ $value | humanizeDuration }} long.
          description: >-
            Older backups may no longer lead to the present. `reparo window` shows what can be restored. If that is too
            little, take a full backup now. Check whether somebody has shortened gc or archive-days, turned off the
            archive, or replaced the pump's data directory.

      - alert: BinlogDrillFailed
        expr: last_over_time(reparo_drill_success[1h]) == 0
        labels: { severity: critical, reason: failed }
        annotations:
          summary: The last drill on {{ $labels.instance }} has failed.
          description: >-
            A real restore may fail, too. Run the same `reparo drill` by hand: its output names the error, or the rows
            that differ. The alert ends with the next drill that succeeds.

      - alert: BinlogDrillFailed
        expr: time() - reparo_drill_last_run_timestamp_seconds > 2 * 86400
        labels: { severity: warning, reason: overdue }
        annotations:
          summary: No drill has ended on {{ $labels.instance }} for {{ $value | humanizeDuration }}.
          description: Check the job that starts `reparo drill`, and whether a drill hangs or was killed.

      - alert: BinlogDrillFailed
        expr: |
          group(binlog:pump_known) and on () group(last_over_time(binlog:pump_known[1d] offset 2d))
          unless on () last_over_time(reparo_drill_success[2d])
        labels: { severity: warning, reason: missing }
        annotations:
          summary: Prometheus has seen no drill for two days.
          description: >-
            Nobody knows whether a restore works. Run `reparo drill -metrics FILE` every night, with FILE in the directory
            of the node exporter's textfile collector.
