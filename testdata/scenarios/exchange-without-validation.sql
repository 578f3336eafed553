-- source: https://github.com/pingcap/tiflow/issues/10859
-- symptom: an exchange puts rows into a partition where they do not belong, and a condition on values cannot find them
-- needs: 6.5
-- expect: the tables are equal or in doubt, also if two partitions then have the same key
-- may-doubt: misplaced.reading
-- may-doubt: misplaced.staged
-- unequal: misplaced.reading
CREATE DATABASE misplaced;
USE misplaced;
CREATE TABLE reading (meter INT NOT NULL PRIMARY KEY, kwh INT NOT NULL) PARTITION BY RANGE (meter) (PARTITION low VALUES LESS THAN (100), PARTITION mid VALUES LESS THAN (200), PARTITION high VALUES LESS THAN (300));
CREATE TABLE staged (meter INT NOT NULL PRIMARY KEY, kwh INT NOT NULL);
INSERT INTO reading VALUES (5,1),(150,2),(210,3);
INSERT INTO staged VALUES (7,4),(150,9),(250,5),(260,6);
ALTER TABLE reading EXCHANGE PARTITION low WITH TABLE staged WITHOUT VALIDATION;
INSERT INTO staged VALUES (6,7);
ALTER TABLE reading TRUNCATE PARTITION high;
INSERT INTO reading VALUES (220,8);
