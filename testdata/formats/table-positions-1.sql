CREATE DATABASE tidb_binlog_reparo;
CREATE TABLE tidb_binlog_reparo.table_positions_1 (table_id BIGINT PRIMARY KEY, through_ts BIGINT UNSIGNED) CHARACTER SET utf8mb4;
INSERT INTO tidb_binlog_reparo.table_positions_1 VALUES (11, 500), (12, NULL), (13, 400);
