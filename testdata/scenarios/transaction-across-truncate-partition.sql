-- symptom: a transaction that began before TRUNCATE or DROP PARTITION, and wrote after it, lost its rows
-- needs: 6.5
CREATE DATABASE across;
USE across;
CREATE TABLE other (id INT);
CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (100), PARTITION p1 VALUES LESS THAN (200));
CREATE TABLE u LIKE t;
INSERT INTO t VALUES (1), (101);
INSERT INTO u VALUES (1), (101);
-- session: 1
BEGIN;
INSERT INTO across.other VALUES (1);
-- session: 0
ALTER TABLE t TRUNCATE PARTITION p0;
ALTER TABLE u DROP PARTITION p0;
-- session: 1
INSERT INTO across.t VALUES (5);
INSERT INTO across.u VALUES (5);
COMMIT;
