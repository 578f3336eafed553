-- symptom: a TiDB destination that never had a table refused its FLASHBACK, and the drainer stopped
-- needs: 6.5
CREATE DATABASE case_attic;
USE case_attic;
CREATE TABLE kept (id INT PRIMARY KEY, code INT(5) ZEROFILL);
CREATE TABLE gone (id INT PRIMARY KEY);
INSERT INTO kept VALUES (1, 7);
INSERT INTO gone VALUES (1);
DROP TABLE gone;
-- copy
FLASHBACK TABLE gone;
INSERT INTO gone VALUES (2);
ALTER TABLE kept MODIFY code JSON;
INSERT INTO kept VALUES (2, '{"a": 1}');
-- copy-table: case_attic.gone,case_attic.kept
