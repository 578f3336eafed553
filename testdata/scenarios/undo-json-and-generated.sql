-- source: https://github.com/hanchuanchuan/goInception/issues/324
-- symptom: the rollback of a delete gave values to generated columns and was refused; in a similar tool, conditions on JSON matched no row
-- needs: 6.5
-- kind: undo
-- expect: after the undo, every table is as it was before the mistake; JSON_TYPE of every value is as before, also for the date, the double 1.0, and JSON null against SQL NULL
-- see also: https://github.com/cookieY/Yearning/issues/223 https://github.com/danfengcao/binlog2sql/issues/79
DROP DATABASE IF EXISTS case25;
CREATE DATABASE case25;
USE case25;
CREATE TABLE profile (id INT PRIMARY KEY, doc JSON, city VARCHAR(30) AS (JSON_UNQUOTE(JSON_EXTRACT(doc,'$.city'))) VIRTUAL, fields INT AS (JSON_LENGTH(doc)) STORED, KEY by_city (city));
INSERT INTO profile (id, doc) VALUES (1,'{"city":"Köln","tags":["a\\\\b","it''s"],"score":1.0}'),(2,'null'),(3,NULL),(4,'"just text"'),(5,'{"city":"北京","big":18446744073709551615}');
INSERT INTO profile (id, doc) VALUES (6,JSON_OBJECT('city','Oslo','since',CAST('2026-01-02' AS DATE),'at',CAST('2026-01-02 03:04:05.678' AS DATETIME(3))));
INSERT INTO profile (id, doc) VALUES (7,JSON_OBJECT('city','Rome','since',CAST('2026-01-03' AS DATE)));
CREATE TABLE event_log (doc JSON, flag BIT(1));
INSERT INTO event_log VALUES ('{"n":1}',b'1'),('{"n":1.0}',b'1'),('null',b'0'),(NULL,b'0');
-- mistake
BEGIN;
DELETE FROM profile WHERE id IN (1,2,3,6);
UPDATE profile SET doc = JSON_SET(doc,'$.city','nowhere') WHERE id IN (5,7);
UPDATE profile SET doc = 'null' WHERE id = 4;
UPDATE event_log SET flag = b'0' WHERE JSON_TYPE(JSON_EXTRACT(doc,'$.n')) = 'DOUBLE';
DELETE FROM event_log WHERE doc IS NULL;
COMMIT;
-- end
-- check: SELECT GROUP_CONCAT(JSON_TYPE(JSON_EXTRACT(doc,'$.since')) ORDER BY id) = 'DATE,DATE' AND MAX(JSON_TYPE(JSON_EXTRACT(doc,'$.at'))) = 'DATETIME' AND MAX(JSON_TYPE(JSON_EXTRACT(doc,'$.score'))) = 'DOUBLE' FROM case25.profile
-- check: SELECT GROUP_CONCAT(CONCAT_WS('/', id, JSON_TYPE(doc), city) ORDER BY id) = '1/OBJECT/Köln,2/NULL,3,4/STRING,5/OBJECT/北京,6/OBJECT/Oslo,7/OBJECT/Rome' FROM case25.profile
-- check: SELECT COUNT(*) = 4 AND SUM(flag = 1 AND JSON_TYPE(JSON_EXTRACT(doc,'$.n')) = 'DOUBLE') = 1 AND SUM(flag = 1 AND JSON_TYPE(JSON_EXTRACT(doc,'$.n')) = 'INTEGER') = 1 FROM case25.event_log
