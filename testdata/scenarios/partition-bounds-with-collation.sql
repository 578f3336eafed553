-- source: https://github.com/pingcap/tidb/issues/57261
-- symptom: text was compared with partition bounds without its collation, so the wrong partition was chosen
-- needs: 6.6
-- expect: the destination has the same rows as the source; dropping a partition removes exactly the rows that TiDB had in it
-- source: https://github.com/pingcap/tidb/issues/32748
DROP DATABASE IF EXISTS case12;
CREATE DATABASE case12;
USE case12;
CREATE TABLE town (region VARCHAR(20) COLLATE utf8mb4_general_ci NOT NULL, name VARCHAR(20) COLLATE utf8mb4_general_ci NOT NULL) PARTITION BY RANGE COLUMNS (region, name) (PARTITION first_part VALUES LESS THAN ('h','m'), PARTITION second_part VALUES LESS THAN ('s',''), PARTITION rest VALUES LESS THAN (MAXVALUE,MAXVALUE));
INSERT INTO town VALUES ('Alps','x'),('Ürgau','x'),('Élan','x'),('H','Lake'),('H','Moor'),('h ','a'),('Ring','x'),('S',''),('Zeta','x'),('_low','x'),('ßtrand','x');
ALTER TABLE town TRUNCATE PARTITION first_part;
INSERT INTO town VALUES ('Bay','y');
ALTER TABLE town DROP PARTITION second_part;
