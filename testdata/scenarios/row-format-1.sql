-- The row format of clusters that were created before TiDB 4.0.
CREATE DATABASE old_rows;
USE old_rows;
SET time_zone = '+08:00', tidb_row_format_version = 1;
CREATE TABLE mixed (id INT PRIMARY KEY, u BIGINT UNSIGNED, f FLOAT, d DECIMAL(20,6), dt DATETIME(6), ts TIMESTAMP(3) NULL, t TIME(2), y YEAR, v VARCHAR(20), b BLOB, n BIT(9), e ENUM('b', 'a'), s SET('x', 'y'), j JSON);
INSERT INTO mixed VALUES (1, 18446744073709551615, 0.1, -12.000001, '2026-01-02 03:04:05.000006', '2026-01-02 03:04:05.678', '-838:59:58.99', 2155, '😀', 0x00FF, 257, 'a', 'x,y', '{"a": [1.5]}');
INSERT INTO mixed (id) VALUES (2), (3);
CREATE TABLE text_key (k VARCHAR(10) COLLATE utf8mb4_general_ci PRIMARY KEY CLUSTERED, v INT);
INSERT INTO text_key VALUES ('Ab', 1), ('c', 2);
-- point: inserted
UPDATE mixed SET id = 11 WHERE id = 1;
UPDATE text_key SET v = 3 WHERE k = 'ab';
DELETE FROM mixed WHERE id = 2;
