CREATE DATABASE tidb_binlog;
CREATE TABLE tidb_binlog.fence_1(clusterID bigint unsigned not null, worker int not null, writer varchar(64) not null, commits bigint unsigned not null, primary key(clusterID, worker));
INSERT INTO tidb_binlog.fence_1 VALUES (7710986823498564611, 15, '6ccd780c-baba-1026-9564-5b8c656024db', 12);
