-- source: https://github.com/pingcap/tidb/issues/51316
-- symptom: KEY partitioning hashed text without its collation, so equal values were looked for in different partitions
-- needs: 7.5
-- expect: the destination has the same rows as the source
DROP DATABASE IF EXISTS case13;
CREATE DATABASE case13;
USE case13;
CREATE TABLE delta (amount BIGINT, n INT) PARTITION BY HASH (amount) PARTITIONS 3;
INSERT INTO delta VALUES (-7,1),(-2,2),(-1,3),(0,4),(1,5),(2,6),(NULL,7),(-9223372036854775807,8);
ALTER TABLE delta TRUNCATE PARTITION p1;
CREATE TABLE huge (id BIGINT UNSIGNED PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 5;
INSERT INTO huge VALUES (1),(6),(9223372036854775808),(18446744073709551611),(18446744073709551614),(18446744073709551615);
ALTER TABLE huge TRUNCATE PARTITION p1;
CREATE TABLE stamp (taken DATETIME(3), price DECIMAL(6,2), n INT) PARTITION BY KEY (taken, price) PARTITIONS 2;
INSERT INTO stamp VALUES ('2026-01-01 00:00:00.100',1.50,1),('2026-01-02 00:00:00',2,2),('2026-01-03 10:00:00',NULL,3),(NULL,0,4),('2026-01-05 00:00:00.999',-3.25,5),('2026-01-06 00:00:00',7,6);
ALTER TABLE stamp TRUNCATE PARTITION p0;
CREATE TABLE word (spelling VARCHAR(20) COLLATE utf8mb4_general_ci, n INT) PARTITION BY KEY (spelling) PARTITIONS 3;
INSERT INTO word VALUES ('maple',1),('MAPLE',2),('maple ',3),('oak',4),('Oak',5),('pine',6),('PÍNE',7),('yew',8),('larch',9),(NULL,10);
ALTER TABLE word TRUNCATE PARTITION p0, p2;
INSERT INTO word VALUES ('alder',11);
