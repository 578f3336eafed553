-- symptom: after a switch to the replica, a sequence handed out its numbers again
-- into: tidb
CREATE DATABASE passes;
USE passes;
CREATE SEQUENCE numbers START WITH 100 CACHE 5;
CREATE TABLE pass (id BIGINT NOT NULL DEFAULT NEXT VALUE FOR numbers PRIMARY KEY, holder INT);
INSERT INTO pass (holder) VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9), (10), (11), (12);
-- check: INSERT INTO passes.pass (holder) VALUES (-1); SELECT id > 111 FROM passes.pass WHERE holder = -1
