-- Exact progress 1: a drainer with -c 1 was killed. Its checkpoint is 10, and it has committed all
-- rows up to the commit_ts 30.
CREATE DATABASE tidb_binlog;
USE tidb_binlog;
CREATE TABLE checkpoint (clusterID bigint unsigned primary key, checkPoint mediumtext);
INSERT INTO checkpoint VALUES
  (7710986823498564611, '{"consistent":false,"commitTS":10,"ts-map":{},"schema-version":1}');
CREATE TABLE checkpoint_history (
  clusterID bigint unsigned not null, slot int not null, checkPoint mediumtext,
  saved_at timestamp not null default current_timestamp, primary key (clusterID, slot));
INSERT INTO checkpoint_history VALUES (7710986823498564611, -2, '10 0', DEFAULT);
CREATE TABLE progress (
  clusterID bigint unsigned primary key, commit_ts bigint unsigned not null,
  start_ts bigint unsigned not null, sequence bigint unsigned not null,
  checkpoint_ts bigint unsigned not null);
INSERT INTO progress VALUES (7710986823498564611, 30, 29, 18446744073709551615, 10);
