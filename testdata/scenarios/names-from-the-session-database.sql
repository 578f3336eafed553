-- source: https://github.com/pingcap/ticdc/issues/5025
-- symptom: DDL that names one table with its database and another without was resolved in the wrong database downstream
-- needs: 6.5
-- expect: the destination has the same rows as the source in case08 and in the helper database case08_side; the view returns 1 and 2, not 900
-- source: https://github.com/pingcap/ticdc/issues/5026 https://github.com/pingcap/tiflow/issues/8956
DROP DATABASE IF EXISTS case08;
CREATE DATABASE case08;
USE case08;
DROP DATABASE IF EXISTS case08_side;
CREATE DATABASE case08_side;
CREATE TABLE pattern (id INT PRIMARY KEY, decoy DATE);
INSERT INTO pattern VALUES (900,'2020-01-01');
CREATE TABLE leaving (id INT PRIMARY KEY);
USE case08_side;
CREATE TABLE pattern (id INT PRIMARY KEY, colour VARCHAR(12));
INSERT INTO pattern VALUES (1,'teal'),(2,'plum');
CREATE TABLE case08.cloned LIKE pattern;
INSERT INTO case08.cloned VALUES (3,'rust');
CREATE VIEW case08.pattern_ids AS SELECT pattern.id FROM pattern;
CREATE TABLE arriving (id INT PRIMARY KEY);
RENAME TABLE arriving TO case08.arrived;
INSERT INTO case08.arrived VALUES (4);
ALTER TABLE case08.leaving RENAME TO gone_over;
INSERT INTO case08_side.gone_over VALUES (5);
CREATE TABLE case08.sliced (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20));
CREATE TABLE slice (id INT PRIMARY KEY);
INSERT INTO slice VALUES (6);
ALTER TABLE case08.sliced EXCHANGE PARTITION a WITH TABLE slice;
USE case08;
