CREATE TABLE "tidb_binlog.progress" (clusterID TEXT PRIMARY KEY, commit_ts INTEGER NOT NULL, start_ts INTEGER NOT NULL, checkpoint_ts INTEGER NOT NULL);
INSERT INTO "tidb_binlog.progress" VALUES ('7710986823498564611', 30, 29, 0);
CREATE TABLE "tidb_binlog.applied_job_1" (clusterID TEXT NOT NULL, job_id INTEGER NOT NULL, commit_ts INTEGER NOT NULL);
INSERT INTO "tidb_binlog.applied_job_1" VALUES ('7710986823498564611', 77, 20);
