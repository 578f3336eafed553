-- symptom: a column that got a new name and a new type lost its values, and a new column got those of a dropped one
-- kind: undo
CREATE DATABASE follow;
USE follow;
CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, n INT);
INSERT INTO t VALUES (1,10,11,0),(2,20,21,0);
-- mistake
UPDATE t SET a = 0, b = 0 WHERE id = 1;
DELETE FROM t WHERE id = 2;
-- end
ALTER TABLE t CHANGE a c VARCHAR(9);
ALTER TABLE t DROP COLUMN b;
ALTER TABLE t ADD COLUMN b INT DEFAULT 7 FIRST;
ALTER TABLE t ADD COLUMN a INT DEFAULT 8;
UPDATE t SET n = 1, a = 9;
-- undo-flags: -by-column
-- check: SELECT GROUP_CONCAT(CONCAT_WS('/', id, c, b, a, n) ORDER BY id) = '1/10/7/9/1,2/20/7/8/0' FROM follow.t
