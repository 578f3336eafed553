-- symptom: a TiDB destination lacked a table that a rename had brought into the filter, and the drainer stopped
-- ignore: renamed.hidden
-- may-doubt: renamed.shown
CREATE DATABASE renamed;
USE renamed;
CREATE TABLE hidden (n INT) PARTITION BY RANGE (n) (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN (20));
INSERT INTO hidden VALUES (1), (11);
RENAME TABLE hidden TO shown;
DELETE FROM shown WHERE n = 1;
ALTER TABLE shown DROP PARTITION p1;
INSERT INTO shown VALUES (2);
