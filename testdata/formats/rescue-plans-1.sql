-- Format 1 of the tables with the plans of `reparo rescue`. This file never changes.
CREATE DATABASE IF NOT EXISTS tidb_binlog_reparo;
USE tidb_binlog_reparo;
CREATE TABLE rescue_plans_1 (id VARCHAR(80) PRIMARY KEY, plan LONGTEXT NOT NULL) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE rescue_transactions_1 (plan VARCHAR(80), commit_ts BIGINT UNSIGNED, start_ts BIGINT UNSIGNED, PRIMARY KEY (plan, commit_ts, start_ts)) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE rescue_turn_1 (id INT PRIMARY KEY, holder VARCHAR(64) NOT NULL) CHARACTER SET utf8mb4;
INSERT INTO rescue_turn_1 VALUES (1, '432a9b2f-0673-11f2-9cbc-12620b5b8624');
