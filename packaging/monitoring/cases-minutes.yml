# Cases for `promtool test rules`. Time begins at 0. A check with last_over_time finds all that has ever fired.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: only clusters in which no pump takes writes
    interval: 1m
    input_series:
      # Idle. One pump is dead, and the other restarts.
      - series: 'binlog_pump_ready{cluster_id="idle",node_id="a1",job="binlog",instance="a1"}'
        values: 1x3 stale
      - series: 'up{job="binlog",instance="a1"}'
        values: 1x3 0x20
      - series: 'binlog_pump_ready{cluster_id="idle",node_id="a2",job="binlog",instance="a2"}'
        values: 1x5 stale 1x20
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="a2",method="WriteBinlog",label="succ"}'
        values: 9x5 stale 0x20
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="a2",method="WriteBinlog",label="fail"}'
        values: 0x10 1x15
      - series: 'binlog_pump_ready{cluster_id="dead",node_id="b",job="binlog",instance="b"}'
        values: 1x3 stale
      - series: 'up{job="binlog",instance="b"}'
        values: 1x3 0x20
      # Service discovery has removed the target.
      - series: 'binlog_pump_ready{cluster_id="vanished",node_id="c",job="binlog",instance="c"}'
        values: 1x3 stale
      - series: 'binlog_pump_ready{cluster_id="refuses",node_id="d",job="binlog",instance="d"}'
        values: 1x3 0x20
      - series: 'binlog_pump_ready{cluster_id="hangs",node_id="e",job="binlog",instance="e"}'
        values: 1x25
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="e",method="WriteBinlog",label="succ"}'
        values: 500x25
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="e",method="WriteBinlog",label="fail"}'
        values: 0+20x25
      - series: 'binlog_pump_ready{cluster_id="some-fail",node_id="f",job="binlog",instance="f"}'
        values: 1x25
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="f",method="WriteBinlog",label="succ"}'
        values: 0+900x25
      - series: 'binlog_pump_rpc_duration_seconds_count{job="binlog",instance="f",method="WriteBinlog",label="fail"}'
        values: 0+20x25
      - series: 'binlog_pump_ready{cluster_id="pushes",node_id="g",job="binlog",instance="g"}'
        values: 1x25
      - series: 'push_time_seconds{job="binlog",instance="g"}'
        values: 0+60x25
      - series: 'binlog_pump_ready{cluster_id="pushed",node_id="h",job="binlog",instance="h"}'
        values: 1x25
      - series: 'push_time_seconds{job="binlog",instance="h"}'
        values: 0+60x3 180x21
    promql_expr_test:
      - eval_time: 20m
        expr: group by (cluster_id) (ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"})
        exp_samples: [{ labels: '{cluster_id="dead"}', value: 1 }, { labels: '{cluster_id="vanished"}', value: 1 }, { labels: '{cluster_id="refuses"}', value: 1 }, { labels: '{cluster_id="hangs"}', value: 1 }, { labels: '{cluster_id="pushed"}', value: 1 }]
      - eval_time: 20m
        expr: group by (cluster_id) (last_over_time(ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"}[20m]))
        exp_samples: [{ labels: '{cluster_id="dead"}', value: 1 }, { labels: '{cluster_id="vanished"}', value: 1 }, { labels: '{cluster_id="refuses"}', value: 1 }, { labels: '{cluster_id="hangs"}', value: 1 }, { labels: '{cluster_id="pushed"}', value: 1 }]

  - name: no pump was ever seen
    interval: 1m
    input_series:
      - series: 'up{job="binlog",instance="p1"}'
        values: 0x20
    promql_expr_test:
      - eval_time: 10m
        expr: group by (reason) (ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: group by (reason) (ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"})
        exp_samples: [{ labels: '{reason="unseen"}', value: 1 }]

  - name: only nodes that are behind and do not catch up
    interval: 1m
    input_series:
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="pump",node_id="p1",state="online",job="binlog",instance="p1"}'
        values: 0+60x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="current",state="online",job="binlog",instance="p1"}'
        values: -5+60x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="catches-up",state="online",job="binlog",instance="p1"}'
        values: -90000+120x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="slow",state="online",job="binlog",instance="p1"}'
        values: -500+50x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="dead",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="dead",state="online",job="binlog",instance="dead"}'
        values: 0 stale
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="pump",node_id="dead-pump",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="paused",state="paused",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="offline",state="offline",job="binlog",instance="p1"}'
        values: 0x30
      # The Pushgateway still has its last push.
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="offline",state="online",job="binlog",instance="offline"}'
        values: 0x30
      - series: 'push_time_seconds{job="binlog",instance="offline"}'
        values: 0x30
      # The registry is behind the drainer.
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="ahead",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="ahead",state="online",job="binlog",instance="ahead"}'
        values: 0+60x30
      # Another cluster has a drainer with the same name.
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="2",kind="drainer",node_id="slow",state="online",job="binlog",instance="p2"}'
        values: 0+60x30
    promql_expr_test:
      - eval_time: 10m
        expr: group by (node_id) (ALERTS{alertname="BinlogLagGrows",alertstate="firing"})
        exp_samples: []
      - eval_time: 30m
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogLagGrows",alertstate="firing"}[30m]))
        exp_samples: [{ labels: '{node_id="slow"}', value: 1 }, { labels: '{node_id="dead"}', value: 1 }, { labels: '{node_id="dead-pump"}', value: 1 }, { labels: '{node_id="paused"}', value: 1 }]

  - name: a first copy
    interval: 1m
    input_series:
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="moves",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_drainer_first_copy_rows{cluster_id="1",kind="drainer",node_id="moves",job="binlog",instance="moves"}'
        values: 0+1000x30
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="stuck",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_drainer_first_copy_rows{cluster_id="1",kind="drainer",node_id="stuck",job="binlog",instance="stuck"}'
        values: 0+1000x5 5000x24
      - series: 'binlog_node_position_timestamp_seconds{cluster_id="1",kind="drainer",node_id="restarts",state="online",job="binlog",instance="p1"}'
        values: 0x30
      - series: 'binlog_drainer_first_copy_rows{cluster_id="1",kind="drainer",node_id="restarts",job="binlog",instance="restarts"}'
        values: 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000 0 5000
    promql_expr_test:
      - eval_time: 30m
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogLagGrows",alertstate="firing"}[30m]))
        exp_samples: [{ labels: '{node_id="stuck"}', value: 1 }, { labels: '{node_id="restarts"}', value: 1 }]

  - name: an archive that is behind
    interval: 1m
    input_series:
      - series: 'binlog_pump_ready{cluster_id="1",node_id="hourly",job="binlog",instance="hourly"}'
        values: 1x10
      - series: 'binlog_pump_archive_lag_seconds{job="binlog",instance="hourly"}'
        values: 3000+60x10
      - series: 'binlog_pump_ready{cluster_id="1",node_id="failing",job="binlog",instance="failing"}'
        values: 1x10
      - series: 'binlog_pump_archive_lag_seconds{job="binlog",instance="failing"}'
        values: 7200+60x10
    promql_expr_test:
      - eval_time: 10m
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogLagGrows",alertstate="firing"}[10m]))
        exp_samples: [{ labels: '{node_id="failing"}', value: 1 }]

  - name: a disk that is full, or fills fast
    interval: 1m
    input_series:
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="full",job="binlog",instance="full"}'
        values: 0x60
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="fast",job="binlog",instance="fast"}'
        values: 1000x20 1000-10x39
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="one-file",job="binlog",instance="one-file"}'
        values: 1000x20 300x39
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="removed",job="binlog",instance="removed"}'
        values: 0x60
      - series: 'push_time_seconds{job="binlog",instance="removed"}'
        values: 0x60
    promql_expr_test:
      - eval_time: 1h
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogDiskEnds",alertstate="firing"}[1h]))
        exp_samples: [{ labels: '{node_id="full"}', value: 1 }, { labels: '{node_id="fast"}', value: 1 }]

  - name: a table is in doubt until it is trusted
    interval: 1m
    input_series:
      - series: 'binlog_drainer_tables_in_doubt{cluster_id="1",node_id="doubts",job="binlog",instance="a"}'
        values: 0x2 1x2 stale _ 1x2 0x5
      - series: 'binlog_drainer_tables_in_doubt{cluster_id="1",node_id="equal",job="binlog",instance="b"}'
        values: 0x20
    promql_expr_test:
      - eval_time: 7m
        expr: group by (node_id) (ALERTS{alertname="BinlogTableInDoubt",alertstate="firing"})
        exp_samples: [{ labels: '{node_id="doubts"}', value: 1 }]
      - eval_time: 13m
        expr: group by (node_id) (ALERTS{alertname="BinlogTableInDoubt",alertstate="firing"})
        exp_samples: []

  - name: a table that misses two comparisons is not proven
    interval: 1m
    input_series:
      - series: 'binlog_drainer_compare_interval_seconds{cluster_id="1",node_id="a"}'
        values: 600x100
      - series: 'binlog_drainer_table_equal_timestamp_seconds{cluster_id="1",node_id="a",table="d.old"}'
        values: 60x100
      - series: 'binlog_drainer_table_equal_timestamp_seconds{cluster_id="1",node_id="a",table="d.fresh"}'
        values: 0+60x100
      - series: 'binlog_drainer_table_equal_timestamp_seconds{cluster_id="1",node_id="no-schedule",table="d.t"}'
        values: 60x100
    promql_expr_test:
      - eval_time: 90m
        expr: group by (table) (ALERTS{alertname="BinlogTableNotProven",alertstate="firing"})
        exp_samples: [{ labels: '{table="d.old"}', value: 1 }]

  - name: a loop is one alert, although two pumps have its transactions
    interval: 1m
    input_series:
      - series: 'binlog_pump_incident_timestamp_seconds{cluster_id="1",node_id="a",table="d.t",commit_ts="1"}'
        values: 60x2
      - series: 'binlog_pump_incident_timestamp_seconds{cluster_id="1",node_id="b",table="d.t",commit_ts="2"}'
        values: 60x2
    promql_expr_test:
      - eval_time: 1m
        expr: count by (table) (ALERTS{alertname="BinlogAccident",alertstate="firing"})
        exp_samples: [{ labels: '{table="d.t"}', value: 1 }]

  - name: an accident is one alert, at once and until it is undone
    interval: 1m
    input_series:
      - series: 'binlog_pump_accident_timestamp_seconds{cluster_id="1",node_id="a",table="d.t",command="undo"}'
        values: _ _ 120x2 stale
      - series: 'binlog_pump_accident_timestamp_seconds{cluster_id="1",node_id="b",table="d.t",command="undo"}'
        values: _ _ 120x2 stale
    promql_expr_test:
      - eval_time: 2m
        expr: count by (table, command) (ALERTS{alertname="BinlogAccident",alertstate="firing"})
        exp_samples: [{ labels: '{table="d.t",command="undo"}', value: 1 }]
      - eval_time: 6m
        expr: ALERTS{alertname="BinlogAccident"}
        exp_samples: []

  - name: a copy that was given up fires at once, and for an hour
    interval: 1m
    input_series:
      - series: 'binlog_pump_unsaved_timestamp_seconds{instance="a"}'
        values: 0 0 120x70
    promql_expr_test:
      - eval_time: 1m
        expr: ALERTS{alertname="BinlogDropNotSaved"}
        exp_samples: []
      - eval_time: 2m
        expr: count by (instance) (ALERTS{alertname="BinlogDropNotSaved",alertstate="firing"})
        exp_samples: [{ labels: '{instance="a"}', value: 1 }]
      - eval_time: 65m
        expr: ALERTS{alertname="BinlogDropNotSaved"}
        exp_samples: []
