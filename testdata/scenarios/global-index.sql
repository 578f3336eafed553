-- source: https://github.com/pingcap/tidb/issues/56230
-- symptom: a user wants unique keys that span partitions; replication that orders by partition, or a destination without them, cannot follow
-- needs: 8.5
-- expect: the destination has the same rows as the source; keys move between partitions, and are used again after their partition is gone
-- source: https://github.com/pingcap/tiflow/issues/943
DROP DATABASE IF EXISTS case11;
CREATE DATABASE case11;
USE case11;
CREATE TABLE account (id BIGINT NOT NULL, zone_no INT NOT NULL, nick VARCHAR(20) NOT NULL, PRIMARY KEY (id) NONCLUSTERED GLOBAL, UNIQUE KEY by_nick (nick) GLOBAL) PARTITION BY RANGE (zone_no) (PARTITION z1 VALUES LESS THAN (10), PARTITION z2 VALUES LESS THAN (20), PARTITION z3 VALUES LESS THAN (30));
INSERT INTO account VALUES (1,5,'ash'),(2,15,'birch'),(3,25,'cedar'),(4,26,'dogwood'),(5,6,'elm');
UPDATE account SET zone_no = 16 WHERE id = 1;
UPDATE account SET zone_no = 7 WHERE id = 3;
BEGIN;
DELETE FROM account WHERE id = 2;
INSERT INTO account VALUES (2,8,'fir'),(6,27,'birch');
COMMIT;
ALTER TABLE account TRUNCATE PARTITION z3;
INSERT INTO account VALUES (4,9,'birch'),(7,17,'dogwood');
ALTER TABLE account DROP PARTITION z1;
INSERT INTO account VALUES (5,28,'cedar');
CREATE TABLE voucher (id INT NOT NULL, batch_no INT NOT NULL, UNIQUE KEY by_id (id));
INSERT INTO voucher VALUES (1,1),(2,2),(3,3);
ALTER TABLE voucher PARTITION BY HASH (batch_no) PARTITIONS 3 UPDATE INDEXES (by_id GLOBAL);
UPDATE voucher SET batch_no = batch_no + 1;
DELETE FROM voucher WHERE id = 2;
