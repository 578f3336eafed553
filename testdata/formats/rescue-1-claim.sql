-- A claim in format 1, of the last transaction of this TiDB session. This file never changes.
SET @txn = @@tidb_last_txn_info;
INSERT INTO tidb_binlog_reparo.rescue_rows_1 VALUES (0, CONCAT(JSON_EXTRACT(@txn, '$.commit_ts'), '-', JSON_EXTRACT(@txn, '$.start_ts')), 'claimed', '', 0, '7x2-whole-0a1b2c3d', NULL, NULL, NULL);
