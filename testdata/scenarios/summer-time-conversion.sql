-- source: https://github.com/pingcap/tidb/issues/61368
-- symptom: a local time in the repeated autumn hour is another instant in TiDB than in MySQL, so a column that changes its type ends up an hour apart
-- needs: 6.5
-- expect: the destination has the same rows as the source when both are read in UTC, or a warning that names the column
-- source: https://github.com/github/gh-ost/issues/247 https://github.com/pingcap/tidb-binlog/issues/839
-- may-doubt: case15.shift
-- check: SELECT GROUP_CONCAT(DATE_FORMAT(began, '%H%i') ORDER BY id) = '1100,1000,0130,0200' FROM case15.shift
CREATE DATABASE case15;
USE case15;
SET time_zone = 'Europe/Berlin';
CREATE TABLE shift (id INT PRIMARY KEY, began DATETIME);
INSERT INTO shift VALUES (1,'2026-01-15 12:00:00'),(2,'2026-07-15 12:00:00'),(3,'2026-10-25 02:30:00'),(4,'2026-10-25 03:00:00');
ALTER TABLE shift MODIFY COLUMN began TIMESTAMP NULL;
SET time_zone = '+00:00';
CREATE TABLE alarm (id INT PRIMARY KEY, rang TIMESTAMP NULL, noted TIMESTAMP NULL);
INSERT INTO alarm VALUES (1,'2026-10-25 00:30:00','2026-01-15 12:00:00'),(2,'2026-10-25 01:30:00','2026-07-15 12:00:00'),(3,'1989-06-10 04:00:00','1989-06-10 04:00:00');
SET time_zone = 'Europe/Berlin';
ALTER TABLE alarm MODIFY COLUMN rang DATETIME;
SET time_zone = 'Asia/Shanghai';
ALTER TABLE alarm MODIFY COLUMN noted VARCHAR(30);
SET time_zone = DEFAULT;
