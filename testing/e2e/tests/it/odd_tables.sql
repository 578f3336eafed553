SET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
CREATE DATABASE `o'd"d``ü 表`; CREATE DATABASE empty;
USE `o'd"d``ü 表`;
CREATE TABLE parent (id INT PRIMARY KEY, u VARCHAR(20) UNIQUE);
INSERT INTO parent VALUES (0, 'zero'), (1, 'One'), (2, 'two ');
CREATE TABLE `a.b-schema'"``ü` (
  `i``d` BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
  `l'1` VARCHAR(50) CHARACTER SET latin1,
  e ENUM('a','it''s','x,y','\\',''), s SET('a','b','ü'), b BIT(13), j JSON,
  bl LONGBLOB, vb VARBINARY(9), t TEXT,
  gv INT AS (LENGTH(t)) VIRTUAL, gs BIGINT AS (y + 1) STORED,
  ts TIMESTAMP(6) NULL, dt DATETIME, ti TIME(3), y YEAR, d DECIMAL(30,10), f FLOAT, db DOUBLE, z INT ZEROFILL,
  p INT DEFAULT 1,
  PRIMARY KEY (`i``d`), CONSTRAINT fk FOREIGN KEY (p) REFERENCES parent (id)
) COMMENT 'a;b''c\nd' ;
INSERT INTO `a.b-schema'"``ü` (`i``d`, `l'1`, e, s, b, j, bl, vb, t, ts, dt, ti, y, d, f, db, z) VALUES
  (0, 'é', 'it''s', 'a,ü', b'1010101010101', '{"a":"it''s \\"q\\" \\\\ "}', x'00FF275C', x'', 'l1\nl2\r\0\Z\\ \'"`;--', '2026-03-29 01:30:00.123456', '2026-02-28 02:30:00', '-838:59:59.000', 1901, -12345678901234567890.0123456789, 0.1, 1e-300, 7),
  (1, '', 'x,y', '', 0, '[]', '', NULL, '', '1970-01-01 00:00:01', '0000-00-00 00:00:00', '00:00:00.001', 0, 0, 16777216, 1.7976931348623157e308, 0),
  (18446744073709551615, NULL, '\\', NULL, NULL, NULL, NULL, NULL, '表😀', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
CREATE TABLE keyless (a INT, b TEXT); INSERT INTO keyless VALUES (1,'x'),(1,'x'),(NULL,NULL),(NULL,NULL);
CREATE TABLE nothing (id INT PRIMARY KEY);
CREATE TABLE part (id INT, c INT, PRIMARY KEY (id, c)) PARTITION BY RANGE (c) (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN MAXVALUE);
INSERT INTO part VALUES (1,1),(2,20);
CREATE VIEW z_view AS SELECT id, u FROM parent;
CREATE VIEW a_view AS SELECT id FROM z_view WHERE id > 0;
