-- source: https://github.com/pingcap/tidb/issues/57261
-- symptom: text was compared with partition bounds without its collation, so the wrong partition was chosen
-- needs: 7.3
-- expect: the destination has the same rows as the source; dropping a partition removes exactly the rows that TiDB had in it
-- source: https://github.com/pingcap/tidb/issues/32748
DROP DATABASE IF EXISTS case12;
CREATE DATABASE case12;
USE case12;
CREATE TABLE note (lang VARCHAR(8) COLLATE utf8mb4_general_ci, n INT) PARTITION BY LIST COLUMNS (lang) (PARTITION german VALUES IN ('de','at'), PARTITION french VALUES IN ('fr'), PARTITION others DEFAULT);
INSERT INTO note VALUES ('DE',1),('dé',2),('At',3),('FR',4),('fr ',5),('it',6),(NULL,7),('',8);
ALTER TABLE note TRUNCATE PARTITION others;
INSERT INTO note VALUES ('es',9),(NULL,10);
ALTER TABLE note DROP PARTITION german;
INSERT INTO note VALUES ('de',11);
