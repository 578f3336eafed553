CREATE DATABASE tidb_binlog_reparo;
CREATE TABLE tidb_binlog_reparo.undo_ddl_1 (job_id BIGINT, table_id BIGINT, stage VARCHAR(16) NOT NULL, revision BIGINT NOT NULL, side_schema VARCHAR(64) NOT NULL, side_table VARCHAR(64) NOT NULL, definition LONGTEXT, followed_ts BIGINT UNSIGNED NOT NULL DEFAULT 0, copied_rows BIGINT NOT NULL DEFAULT 0, returned_rows BIGINT NOT NULL DEFAULT 0, needless_rows BIGINT NOT NULL DEFAULT 0, reported_rows BIGINT NOT NULL DEFAULT 0, PRIMARY KEY (job_id, table_id)) CHARACTER SET utf8mb4;
INSERT INTO tidb_binlog_reparo.undo_ddl_1 VALUES (103, 1001, 'returning', 6, 'shop', '_reparo_7_t', 'CREATE TABLE `t` (\n  `id` int(11) NOT NULL,\n  `v` int(11) DEFAULT NULL,\n  PRIMARY KEY (`id`)\n) ENGINE=InnoDB', 6, 4, 1, 0, 0);
CREATE TABLE shop._reparo_7_t (_reparo_row BIGINT NOT NULL, _reparo_state VARCHAR(9) NOT NULL DEFAULT 'waiting', _reparo_written TEXT, `id` int(11) NULL, `v` int(11) NULL, PRIMARY KEY (_reparo_row)) CHARACTER SET utf8mb4;
INSERT INTO shop._reparo_7_t VALUES (2, 'conflict', NULL, 2, 20), (3, 'waiting', NULL, 3, 30), (4, 'waiting', NULL, 4, 40);
INSERT INTO shop.t VALUES (1, 10);
