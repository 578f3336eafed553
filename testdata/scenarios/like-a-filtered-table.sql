-- source: the generator, seed 133
-- symptom: a TiDB destination ran CREATE TABLE … LIKE of a table that it did not have
-- expect: the new tables are equal, and take the DDLs that need their partitions and their kind of primary key
-- needs: 6.6
-- ignore: alike.ranges
-- ignore: alike.lists
-- ignore: alike.hashes
CREATE DATABASE alike;
USE alike;
CREATE TABLE ranges (k VARCHAR(9) PRIMARY KEY NONCLUSTERED) PARTITION BY RANGE COLUMNS (k) (PARTITION low VALUES LESS THAN ('it''s'), PARTITION high VALUES LESS THAN (MAXVALUE));
CREATE TABLE lists (a INT, b INT) PARTITION BY LIST COLUMNS (a, b) (PARTITION p VALUES IN ((1, 2), (3, NULL)));
CREATE TABLE hashes (k INT, at TIMESTAMP DEFAULT '2020-01-01 00:00:00') PARTITION BY HASH (k) (PARTITION even, PARTITION odd);
CREATE TABLE r LIKE ranges;
CREATE TABLE l LIKE lists;
CREATE TABLE IF NOT EXISTS alike.h (LIKE hashes);
INSERT INTO r VALUES ('a'), ('z');
INSERT INTO l VALUES (1, 2), (3, NULL);
INSERT INTO h (k) VALUES (1), (2);
ALTER TABLE r DROP PARTITION low;
ALTER TABLE r DROP PRIMARY KEY;
ALTER TABLE h TRUNCATE PARTITION odd;
INSERT INTO r VALUES ('z');
