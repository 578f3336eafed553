-- symptom: a column with a name outside ASCII, renamed in another letter case, loses its values in the replica
-- kind: replication
DROP DATABASE IF EXISTS case81;
CREATE DATABASE case81;
USE case81;
CREATE TABLE t (id INT PRIMARY KEY, цена VARCHAR(9));
INSERT INTO t VALUES (1, '12'), (2, '34');
ALTER TABLE t CHANGE Цена price INT, ADD x INT;
ALTER TABLE t CHANGE case81.t.PRICE t.cost VARCHAR(9), ADD y INT;
