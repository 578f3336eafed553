# Cases for `promtool test rules` that take hours or days. Time begins at 0. A check with last_over_time finds all that has
# ever fired.
rule_files: [alerts.yml]
evaluation_interval: 5m
tests:
  - name: dead pumps do not end the alert, only the removal of their targets does
    interval: 5m
    input_series:
      - series: 'binlog_pump_ready{cluster_id="dead",node_id="a",job="binlog",instance="a"}'
        values: 1 stale
      - series: 'up{job="binlog",instance="a"}'
        values: 1 0x320
      - series: 'binlog_pump_ready{cluster_id="removed",node_id="b",job="binlog",instance="b"}'
        values: 1 stale
      - series: 'up{job="binlog",instance="b"}'
        values: 1 0 stale
    promql_expr_test:
      - eval_time: 23h
        expr: group by (cluster_id) (ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"})
        exp_samples: [{ labels: '{cluster_id="dead"}', value: 1 }, { labels: '{cluster_id="removed"}', value: 1 }]
      - eval_time: 26h
        expr: group by (cluster_id) (ALERTS{alertname="BinlogNoPumpTakesWrites",alertstate="firing"})
        exp_samples: [{ labels: '{cluster_id="dead"}', value: 1 }]

  - name: a disk that ends within a day
    interval: 5m
    input_series:
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="20-hours",job="binlog",instance="20-hours"}'
        values: 3360-10x96
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="3-days",job="binlog",instance="3-days"}'
        values: 9600-10x96
      # GC frees each hour what was written in it.
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="steady",job="binlog",instance="steady"}'
        values: 600-10x11 600-10x11 600-10x11 600-10x11 600-10x11 600-10x11 600-10x11 600-10x11
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="one-file",job="binlog",instance="one-file"}'
        values: 1000x60 300x35
      - series: 'binlog_node_disk_room_bytes{cluster_id="1",node_id="enlarged",job="binlog",instance="enlarged"}'
        values: 3000-10x80 90000-10x15
    promql_expr_test:
      - eval_time: 3h
        expr: group by (node_id) (ALERTS{alertname="BinlogDiskEnds",alertstate="firing"})
        exp_samples: []
      - eval_time: 7h55m
        expr: group by (node_id) (ALERTS{alertname="BinlogDiskEnds",alertstate="firing"})
        exp_samples: [{ labels: '{node_id="20-hours"}', value: 1 }]
      - eval_time: 7h55m
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogDiskEnds",alertstate="firing"}[7h55m]))
        exp_samples: [{ labels: '{node_id="20-hours"}', value: 1 }, { labels: '{node_id="enlarged"}', value: 1 }]

  - name: a new gap fires for a day
    interval: 5m
    input_series:
      # The pump restarts after the gap.
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="new",job="binlog",instance="new"}'
        values: 0x11 1x11 stale _ 1x300
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="new",job="binlog",instance="new"}'
        values: 0x11 3500x11 stale _ 3500x300
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="seen-first",job="binlog",instance="seen-first"}'
        values: _x12 1x313
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="seen-first",job="binlog",instance="seen-first"}'
        values: _x12 3000x313
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="in-the-past",job="binlog",instance="in-the-past"}'
        values: 1x11 2x313
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="in-the-past",job="binlog",instance="in-the-past"}'
        values: -200000x325
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="grows",job="binlog",instance="grows"}'
        values: 1x325
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="grows",job="binlog",instance="grows"}'
        values: -200000x11 -190000x313
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="old",job="binlog",instance="old"}'
        values: 2x11 stale _ 2x10 1x300
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="old",job="binlog",instance="old"}'
        values: -200000x11 stale _ -200000x311
      - series: 'binlog_pump_gaps{cluster_id="1",node_id="none",job="binlog",instance="none"}'
        values: 0x325
      - series: 'binlog_pump_newest_gap_timestamp_seconds{cluster_id="1",node_id="none",job="binlog",instance="none"}'
        values: 0x325
    promql_expr_test:
      - eval_time: 2h5m
        expr: group by (node_id) (ALERTS{alertname="BinlogGap",alertstate="firing"})
        exp_samples: [{ labels: '{node_id="new"}', value: 1 }, { labels: '{node_id="seen-first"}', value: 1 }, { labels: '{node_id="in-the-past"}', value: 1 }, { labels: '{node_id="grows"}', value: 1 }]
      - eval_time: 26h
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogGap",alertstate="firing"}[26h]))
        exp_samples: [{ labels: '{node_id="new"}', value: 1 }, { labels: '{node_id="seen-first"}', value: 1 }, { labels: '{node_id="in-the-past"}', value: 1 }, { labels: '{node_id="grows"}', value: 1 }]
      - eval_time: 26h
        expr: group by (node_id) (ALERTS{alertname="BinlogGap",alertstate="firing"})
        exp_samples: []

  - name: a history that has lost its start
    interval: 5m
    input_series:
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="young",job="binlog",instance="young"}'
        values: 0x640
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="young",job="binlog",instance="young"}'
        values: 604800x640
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="steady",job="binlog",instance="steady"}'
        values: -604800+300x640
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="steady",job="binlog",instance="steady"}'
        values: 604800x640
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="for-ever",job="binlog",instance="for-ever"}'
        values: -604800x640
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="for-ever",job="binlog",instance="for-ever"}'
        values: Inf _x200 Inf _x200 Inf _x200 Inf
      # After 25 hours, somebody changes gc, or replaces the data directory.
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="longer",job="binlog",instance="longer"}'
        values: -604800+300x300 -514800x339
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="longer",job="binlog",instance="longer"}'
        values: 604800x300 1209600x339
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="shorter",job="binlog",instance="shorter"}'
        values: -604800+300x300 3900+300x339
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="shorter",job="binlog",instance="shorter"}'
        values: 604800x300 86400x339
      - series: 'binlog_pump_history_start_timestamp_seconds{cluster_id="1",node_id="replaced",job="binlog",instance="replaced"}'
        values: -604800+300x300 90300x339
      - series: 'binlog_pump_retention_seconds{cluster_id="1",node_id="replaced",job="binlog",instance="replaced"}'
        values: 604800x640
    promql_expr_test:
      - eval_time: 25h
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogHistoryTooShort",alertstate="firing"}[25h]))
        exp_samples: []
      - eval_time: 26h
        expr: group by (node_id) (ALERTS{alertname="BinlogHistoryTooShort",alertstate="firing"})
        exp_samples: [{ labels: '{node_id="shorter"}', value: 1 }, { labels: '{node_id="replaced"}', value: 1 }]
      - eval_time: 52h
        expr: group by (node_id) (last_over_time(ALERTS{alertname="BinlogHistoryTooShort",alertstate="firing"}[52h]))
        exp_samples: [{ labels: '{node_id="shorter"}', value: 1 }, { labels: '{node_id="replaced"}', value: 1 }]
      - eval_time: 52h
        expr: group by (node_id) (ALERTS{alertname="BinlogHistoryTooShort",alertstate="firing"})
        exp_samples: []

  - name: a drill that fails, or no longer runs
    interval: 5m
    input_series:
      - series: 'binlog_pump_ready{cluster_id="1",node_id="p1",job="binlog",instance="p1"}'
        values: 1x600
      - series: 'reparo_drill_success{instance="nightly"}'
        values: 1x600
      - series: 'reparo_drill_last_run_timestamp_seconds{instance="nightly"}'
        values: 0x287 86400x287 172800x24
      - series: 'reparo_drill_success{instance="fails-once"}'
        values: 0x287 1x312
      - series: 'reparo_drill_success{instance="stopped"}'
        values: 1x600
      - series: 'reparo_drill_last_run_timestamp_seconds{instance="stopped"}'
        values: 0x600
    promql_expr_test:
      - eval_time: 1h
        expr: group by (instance) (ALERTS{alertname="BinlogDrillFailed",alertstate="firing"})
        exp_samples: [{ labels: '{instance="fails-once"}', value: 1 }]
      - eval_time: 47h
        expr: group by (instance) (ALERTS{alertname="BinlogDrillFailed",alertstate="firing"})
        exp_samples: []
      - eval_time: 49h
        expr: group by (instance) (ALERTS{alertname="BinlogDrillFailed",alertstate="firing"})
        exp_samples: [{ labels: '{instance="stopped"}', value: 1 }]

  - name: no drill has ever run
    interval: 5m
    input_series:
      - series: 'binlog_pump_ready{cluster_id="1",node_id="p1",job="binlog",instance="p1"}'
        values: 1x600
    promql_expr_test:
      - eval_time: 47h
        expr: group by (reason) (ALERTS{alertname="BinlogDrillFailed",alertstate="firing"})
        exp_samples: []
      - eval_time: 49h
        expr: group by (reason) (ALERTS{alertname="BinlogDrillFailed",alertstate="firing"})
        exp_samples: [{ labels: '{reason="missing"}', value: 1 }]
