-- source: https://github.com/pingcap/tidb/issues/69485
-- symptom: after a point-in-time restore, the first insert got an id that the source had handed out already
CREATE DATABASE counters;
USE counters;
CREATE TABLE invoice (id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY, cents INT NOT NULL);
INSERT INTO invoice (cents) VALUES (1), (2), (3);
INSERT INTO invoice VALUES (60000, 7);
DELETE FROM invoice WHERE id = 60000;
-- check: INSERT INTO counters.invoice (cents) VALUES (-1); SELECT id > 60000 FROM counters.invoice WHERE cents = -1
