-- source: https://github.com/pingcap/tidb/issues/69547
-- symptom: the text that TiDB shows for a view with WITH and an alias cannot be run again
-- needs: 6.5
-- into: mysql
-- expect: the views work after the stream, and after a first copy
CREATE DATABASE shown;
USE shown;
CREATE TABLE part (id INT PRIMARY KEY, price INT, name VARCHAR(9));
INSERT INTO part VALUES (1, 3, 'nut'), (2, 8, 'a\\b');
CREATE VIEW with_alias AS WITH cheap AS (SELECT p.* FROM part p WHERE price < 5) SELECT c.* FROM cheap c;
CREATE VIEW derived AS SELECT * FROM (SELECT id FROM part) d;
CREATE VIEW list AS SELECT price, GROUP_CONCAT(name ORDER BY id SEPARATOR '; ') AS names, COUNT(*) FROM part GROUP BY price;
CREATE VIEW path AS SELECT id FROM part WHERE name = 'a\\b';
CREATE VIEW dates AS SELECT DATE '2020-01-01' + INTERVAL id DAY AS d, CAST(id AS CHAR) AS c, TRIM(LEADING 'n' FROM name) AS t, RANK() OVER (ORDER BY id) AS r FROM part;
-- check: SELECT id = 1 FROM shown.with_alias
-- check: SELECT id = 2 FROM shown.path
-- check: SELECT COUNT(*) = 2 FROM shown.dates
