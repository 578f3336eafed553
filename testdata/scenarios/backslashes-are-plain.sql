-- source: https://github.com/pingcap/tiflow/issues/7142
-- symptom: with NO_BACKSLASH_ESCAPES, backslashes in the literals of a DDL got lost downstream
-- needs: 6.5
-- kind: replicate
-- expect: the destination has the same rows as the source; the added columns of rows 1 and 2 keep their backslashes
CREATE DATABASE plain_backslashes;
USE plain_backslashes;
SET sql_mode = 'STRICT_TRANS_TABLES,NO_BACKSLASH_ESCAPES';
CREATE TABLE share (id INT PRIMARY KEY, path VARCHAR(60) DEFAULT 'D:\new\table', sep ENUM('\n','\t','\\x') DEFAULT '\t');
INSERT INTO share (id) VALUES (1);
INSERT INTO share VALUES (2,'\\host\0\b','\\x');
ALTER TABLE share ADD COLUMN mirror VARCHAR(60) NOT NULL DEFAULT 'E:\backup\raw';
ALTER TABLE share ADD COLUMN mask SET('\d','\w') DEFAULT '\w';
INSERT INTO share (id, sep) VALUES (3,'\n');
CREATE TABLE route (dir VARCHAR(20) NOT NULL, n INT) PARTITION BY LIST COLUMNS (dir) (PARTITION odd VALUES IN ('a\tb'), PARTITION plain VALUES IN ('atb','c'));
INSERT INTO route VALUES ('atb',1),('c',2);
INSERT IGNORE INTO route VALUES ('a\tb',3);
ALTER TABLE route TRUNCATE PARTITION odd;
SET sql_mode = DEFAULT;
UPDATE share SET id = 30 WHERE id = 3;
