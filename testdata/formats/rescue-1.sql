-- Format 1 of the tables of `reparo rescue`. This file never changes.
CREATE DATABASE IF NOT EXISTS tidb_binlog_reparo;
USE tidb_binlog_reparo;
DROP TABLE IF EXISTS rescue_rows_1, new_ids_1;
CREATE TABLE rescue_rows_1 (incident BIGINT UNSIGNED, row_hash CHAR(64), state VARCHAR(9) NOT NULL, table_name VARCHAR(129) NOT NULL, copies BIGINT NOT NULL, reason TEXT NOT NULL, before_accident LONGTEXT, after_accident LONGTEXT, at_rescue LONGTEXT, PRIMARY KEY (row_hash)) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE new_ids_1 (ddl_ts BIGINT UNSIGNED, table_name VARCHAR(270), old_id DECIMAL(20), new_id DECIMAL(20), PRIMARY KEY (ddl_ts, table_name, new_id)) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
INSERT INTO rescue_rows_1 VALUES (7, SHA2('7 100 `id` = 1', 256), 'counted', 'old.t', 1, CONCAT('corrected by the difference ', SHA2('+ (500) - (600)', 256)), '`id` = 1, `n` = 500', '`id` = 1, `n` = 600', '`id` = 1, `n` = 570');
INSERT INTO new_ids_1 VALUES (9, 'old.t', 1, 30001);
