-- source: https://github.com/pingcap/tiflow/issues/9488
-- symptom: a RENAME of tables into a database outside the filter stopped replication, or was skipped
-- needs: 6.5
-- kind: replication
-- expect: a log is rotated into an archive that is not replicated, and the replica's log then has only the new rows
DROP DATABASE IF EXISTS case93;
DROP DATABASE IF EXISTS attic93;
CREATE DATABASE case93;
CREATE DATABASE attic93;
USE case93;
CREATE TABLE hit (id INT PRIMARY KEY, page VARCHAR(20));
CREATE TABLE mail (id INT PRIMARY KEY, subject VARCHAR(20));
INSERT INTO hit VALUES (1,'old'),(2,'old');
INSERT INTO mail VALUES (1,'old'),(2,'old');
-- drainer-flags: -c 1
-- syncer: replicate-do-db = ['case93']
-- copy
RENAME TABLE mail TO attic93.mail_1;
CREATE TABLE mail LIKE attic93.mail_1;
INSERT INTO mail VALUES (3,'new');
-- compare
CREATE TABLE hit_next LIKE hit;
RENAME TABLE hit TO attic93.hit_1, hit_next TO hit;
INSERT INTO hit VALUES (3,'new');
-- compare
DROP TABLE attic93.hit_1;
CREATE TABLE hit_next LIKE hit;
RENAME TABLE hit TO attic93.hit_1, hit_next TO hit;
INSERT INTO hit VALUES (4,'newer');
