-- source: https://github.com/pingcap/tiflow/pull/11538
-- symptom: VECTOR columns could not be replicated, and MySQL has no column type that takes their text
-- needs: 8.5
-- expect: the destination has the same rows as the source, with vectors as text where the type is missing; no digit of a float is lost
-- source: https://github.com/pingcap/tiflow/issues/11530
DROP DATABASE IF EXISTS case19;
CREATE DATABASE case19;
USE case19;
CREATE TABLE photo (id INT PRIMARY KEY, shape VECTOR(3), anything VECTOR);
INSERT INTO photo VALUES (1,'[0.1,0.2,0.3]','[]'),(2,'[-1e-30,3.4e38,16777217]','[1]'),(3,NULL,'[1,2,3,4,5,6]');
UPDATE photo SET shape = '[0.33333334,-0.5,7]' WHERE id = 3;
ALTER TABLE photo ADD COLUMN tint VECTOR(2);
UPDATE photo SET tint = '[0.5,0.25]' WHERE id = 1;
CREATE TABLE probe (shape VECTOR(2), n INT);
INSERT INTO probe VALUES ('[0.1,1e-7]',1),('[0.1,1e-7]',1),('[1e20,2]',2);
DELETE FROM probe WHERE n = 1 LIMIT 1;
UPDATE probe SET n = 3 WHERE n = 2;
CREATE TABLE long_one (id INT PRIMARY KEY, shape VECTOR(16000));
INSERT INTO long_one VALUES (1, CONCAT('[', REPEAT('0.12345678,', 15999), '1]'));
