-- For the tests of MySQL's binlog. A real MySQL runs the statements on the database `events`, too.
-- needs: 6.5
CREATE DATABASE events;
USE events;
SET time_zone = '+08:00', sql_mode = 'STRICT_TRANS_TABLES';
CREATE TABLE ints (id INT PRIMARY KEY, t TINYINT, ut TINYINT UNSIGNED, s SMALLINT, us SMALLINT UNSIGNED, m MEDIUMINT, um MEDIUMINT UNSIGNED, i INT, ui INT UNSIGNED, b BIGINT, ub BIGINT UNSIGNED, z INT(6) ZEROFILL, flag BOOL);
INSERT INTO ints VALUES (1, -128, 0, -32768, 0, -8388608, 0, -2147483648, 0, -9223372036854775808, 0, 7, FALSE), (2, 127, 255, 32767, 65535, 8388607, 16777215, 2147483647, 4294967295, 9223372036854775807, 18446744073709551615, 4294967295, TRUE);
CREATE TABLE fractions (id INT PRIMARY KEY, f FLOAT, d DOUBLE, fixed DOUBLE(8,3), widest DECIMAL(65,30), whole DECIMAL(10,0), small DECIMAL(4,4), ud DECIMAL(9,2) UNSIGNED);
INSERT INTO fractions VALUES (1, -3.40282e38, -1.7976931348623157e308, -99999.999, -99999999999999999999999999999999999.999999999999999999999999999999, -9999999999, -0.9999, 0), (2, 1.17549e-38, 2.2250738585072014e-308, 0.001, 0.000000000000000000000000000001, 0, 0.0001, 9999999.99), (3, 0.1, 0.30000000000000004, 1.5, 1, 1, 0, 1.5);
CREATE TABLE times (id INT PRIMARY KEY, d DATE, dt DATETIME, dt6 DATETIME(6), ts TIMESTAMP NULL, ts3 TIMESTAMP(3) NULL, t TIME, t6 TIME(6), y YEAR);
INSERT INTO times VALUES (1, '1000-01-01', '1000-01-01 00:00:00', '1000-01-01 00:00:00.000001', '1970-01-01 08:00:01', '1970-01-01 08:00:01.001', '-838:59:59', '-00:00:00.000001', 1901), (2, '9999-12-31', '9999-12-31 23:59:59', '9999-12-31 23:59:59.999999', '2038-01-19 11:14:07', '2038-01-19 11:14:06.999', '838:59:59', '838:59:58.999999', 2155), (3, '0000-00-00', '0000-00-00 00:00:00', '2026-00-00 00:00:00', '0000-00-00 00:00:00', NULL, '00:00:00', '12:00:00.5', 0);
CREATE TABLE texts (id INT PRIMARY KEY, c CHAR(10), v VARCHAR(300), tt TINYTEXT, t TEXT, mt MEDIUMTEXT, lt LONGTEXT, a VARCHAR(10) CHARACTER SET ascii, u VARCHAR(10) CHARACTER SET utf8, g VARCHAR(10) CHARACTER SET gbk, l VARCHAR(10) CHARACTER SET latin1);
INSERT INTO texts VALUES (1, 'pad  ', 'it''s "a" \\ \t\n\r\0 %_ ', '', '😀 表 ü', REPEAT('m', 70000), REPEAT('é', 300), 'abc', 'ü表', '中文', 'plain'), (2, '', REPEAT('😀', 300), 'NULL', '\\N', ' ', '--', '', '', '', '');
CREATE TABLE bytes (id INT PRIMARY KEY, b BINARY(4), v VARBINARY(20), tb TINYBLOB, bl BLOB, mb MEDIUMBLOB, lb LONGBLOB, one BIT(1), nine BIT(9), all_bits BIT(64));
INSERT INTO bytes VALUES (1, 0x00, 0x00FF275C1A, '', 0xC328, REPEAT(0xFF, 300), 0x0A0D, 1, b'100000001', 18446744073709551615), (2, 0xFFFFFFFF, '', 0x00, '', '', '', 0, 0, 0);
CREATE TABLE choices (id INT PRIMARY KEY, e ENUM('b', 'a', 'it''s', '2', '1'), s SET('x', 'y', 'z'), j JSON);
INSERT INTO choices VALUES (1, 'it''s', 'x,z', '{"b": [1, -2, 2.5, true, null], "a": {"ü": "😀\\n"}, "big": 18446744073709551615}'), (2, '1', '', 'null'), (3, 'b', 'x,y,z', '"text"'), (4, '2', 'y', '[]');
INSERT INTO ints (id) VALUES (9);
INSERT INTO fractions (id) VALUES (9);
INSERT INTO times (id) VALUES (9);
INSERT INTO texts (id) VALUES (9);
INSERT INTO bytes (id) VALUES (9);
INSERT INTO choices (id) VALUES (9);
UPDATE ints SET flag = NULL;
DELETE FROM ints WHERE id < 3;
UPDATE fractions SET whole = 5;
DELETE FROM fractions WHERE id < 3;
UPDATE times SET y = 2000;
DELETE FROM times WHERE id < 3;
UPDATE texts SET c = 'new';
DELETE FROM texts WHERE id < 3;
UPDATE bytes SET nine = 3;
DELETE FROM bytes WHERE id < 3;
UPDATE choices SET e = 'a';
DELETE FROM choices WHERE id < 3;
CREATE TABLE users (id INT PRIMARY KEY, mail VARCHAR(20) COLLATE utf8mb4_general_ci, code VARCHAR(20), UNIQUE KEY (mail), UNIQUE KEY (code(2)));
CREATE TABLE pairs (a VARCHAR(20), b INT, v INT, PRIMARY KEY (b, a(3)));
CREATE TABLE only_unique (v INT, u INT NOT NULL, UNIQUE KEY (u));
INSERT INTO users VALUES (1, 'ann', 'aa1');
INSERT INTO users VALUES (2, 'bob', 'bb1');
INSERT INTO users VALUES (3, NULL, NULL);
INSERT INTO users VALUES (4, NULL, NULL);
DELETE FROM users WHERE id = 1;
UPDATE users SET code = 'cc1' WHERE id = 2;
INSERT INTO pairs VALUES ('abcd', 1, 1), ('abcd', 2, 1);
INSERT INTO users VALUES (5, 'ANN ', 'dd1');
INSERT INTO users VALUES (6, 'eve', 'bb2');
INSERT INTO only_unique VALUES (1, 1);
INSERT INTO only_unique VALUES (1, 2);
BEGIN;
UPDATE users SET mail = 'cy' WHERE id = 3;
UPDATE users SET mail = 'dee' WHERE id = 3;
DELETE FROM pairs WHERE b = 1;
COMMIT;
UPDATE only_unique SET v = 2 WHERE u = 1;
INSERT INTO users VALUES (7, 'cy', NULL);
UPDATE users SET id = 40 WHERE id = 4;
ALTER TABLE users ADD COLUMN age INT NOT NULL DEFAULT 7 AFTER id;
UPDATE users SET age = 8 WHERE id = 2;
RENAME TABLE users TO archive;
UPDATE archive SET age = 9 WHERE id = 2;
RENAME TABLE archive TO users;
UPDATE users SET age = 10 WHERE id = 2;
ALTER TABLE users MODIFY age BIGINT NOT NULL DEFAULT 7;
UPDATE users SET age = 11 WHERE id = 2;
ALTER TABLE users DROP COLUMN age;
DELETE FROM users WHERE id = 2;
INSERT INTO pairs VALUES ('x', 3, 1);
TRUNCATE TABLE pairs;
INSERT INTO pairs VALUES ('x', 3, 2);
CREATE TABLE keyless (a INT, b VARCHAR(5));
INSERT INTO keyless VALUES (1, 'a'), (1, 'a'), (2, NULL);
UPDATE keyless SET a = 3 WHERE a = 1;
DELETE FROM keyless WHERE a = 2;
CREATE TABLE derived (id INT PRIMARY KEY, a INT, shown VARCHAR(20) AS (CONCAT('virtual ', a)) VIRTUAL, twice INT AS (a * 2) STORED, KEY (shown));
INSERT INTO derived (id, a) VALUES (1, 1), (2, 2);
UPDATE derived SET a = 5 WHERE id = 1;
DELETE FROM derived WHERE id = 2;
-- Rows for which TiDB logs only some of the values.
CREATE DATABASE images;
USE images;
CREATE TABLE keyed (id INT PRIMARY KEY, a INT, v INT AS (a + 1) VIRTUAL NOT NULL, w VARCHAR(9) AS (CONCAT('w', a)) VIRTUAL, s INT AS (v * 2) STORED, UNIQUE KEY v (v), KEY w (w, id));
CREATE TABLE keyless (id INT, a INT, v INT AS (a + 1) VIRTUAL, KEY v (v));
CREATE TABLE two_keys (id INT NOT NULL, a INT, v INT AS (a + 1) VIRTUAL NOT NULL, UNIQUE KEY v (v), UNIQUE KEY (id));
INSERT INTO keyed (id, a) VALUES (1, 10), (2, 20), (3, 30);
UPDATE keyed SET a = 15 WHERE id = 1;
DELETE FROM keyed WHERE id = 2;
INSERT INTO keyless (id, a) VALUES (1, 10), (2, 20), (3, 30);
UPDATE keyless SET a = 15 WHERE id = 1;
DELETE FROM keyless WHERE id = 2;
INSERT INTO two_keys (id, a) VALUES (1, 10), (2, 20), (3, 30);
UPDATE two_keys SET a = 15 WHERE id = 1;
DELETE FROM two_keys WHERE id = 2;
ALTER TABLE keyless ADD COLUMN later INT AS (a + 2) VIRTUAL;
ALTER TABLE keyless ADD COLUMN plain INT AFTER later;
UPDATE keyless SET plain = id;
ALTER TABLE keyless DROP COLUMN later;
UPDATE keyless SET a = 35 WHERE id = 3;
CREATE TABLE shrinks_keyed (id INT PRIMARY KEY, gone INT NOT NULL DEFAULT 5, a INT);
INSERT INTO shrinks_keyed VALUES (1, 7, 10), (2, 8, 20), (3, 9, 30);
-- Two transactions in turn hold the DDL in its second step.
-- session: 1
BEGIN;
SELECT * FROM images.shrinks_keyed;
-- session: 3
-- meanwhile: ALTER TABLE images.shrinks_keyed DROP COLUMN gone
-- session: 2
DO SLEEP(2);
BEGIN;
SELECT * FROM images.shrinks_keyed;
-- session: 1
COMMIT;
-- session: 0
DO SLEEP(2);
INSERT INTO shrinks_keyed (id, a) VALUES (4, 40);
UPDATE shrinks_keyed SET a = a + 1;
-- session: 2
COMMIT;
-- wait
-- session: 0
DELETE FROM shrinks_keyed WHERE id = 2;
UPDATE shrinks_keyed SET a = a + 1;
CREATE TABLE shrinks_keyless (id INT, gone INT NOT NULL DEFAULT 5, a INT);
INSERT INTO shrinks_keyless VALUES (1, 7, 10), (2, 8, 20), (3, 9, 30);
-- Two transactions in turn hold the DDL in its second step.
-- session: 1
BEGIN;
SELECT * FROM images.shrinks_keyless;
-- session: 3
-- meanwhile: ALTER TABLE images.shrinks_keyless DROP COLUMN gone
-- session: 2
DO SLEEP(2);
BEGIN;
SELECT * FROM images.shrinks_keyless;
-- session: 1
COMMIT;
-- session: 0
DO SLEEP(2);
INSERT INTO shrinks_keyless (id, a) VALUES (4, 40);
UPDATE shrinks_keyless SET a = a + 1;
-- session: 2
COMMIT;
-- wait
-- session: 0
DELETE FROM shrinks_keyless WHERE id = 2;
UPDATE shrinks_keyless SET a = a + 1;
