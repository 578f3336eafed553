-- The tables that the recorded statements read. Each line is a statement.
CREATE DATABASE shop CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE shop.users (id INT NOT NULL AUTO_INCREMENT, email VARCHAR(64) NOT NULL, name CHAR(8) DEFAULT 'none' COMMENT 'as it is shown', born DATE, PRIMARY KEY (id), UNIQUE KEY email (email)) COMMENT 'who buys';
CREATE TABLE shop.orders (id BIGINT UNSIGNED NOT NULL, user_id INT NOT NULL, total DECIMAL(12,3) NOT NULL DEFAULT 0, state ENUM('new','paid') NOT NULL DEFAULT 'new', note TEXT, made DATETIME(3), PRIMARY KEY (id), KEY by_user (user_id, made), KEY by_note (note(10)));
CREATE TABLE shop.stock (sku VARCHAR(16) NOT NULL, place SMALLINT NOT NULL, amount MEDIUMINT UNSIGNED, PRIMARY KEY (sku, place));
CREATE TABLE shop.kinds (id INT NOT NULL, flag TINYINT(1), small TINYINT, f FLOAT, d DOUBLE, bits BIT(10), y YEAR, t TIME(2), stamp TIMESTAMP(6) NULL, tags SET('a','b'), fixed BINARY(3), raw VARBINARY(9), data BLOB, story MEDIUMTEXT, PRIMARY KEY (id));
INSERT INTO shop.users VALUES (1, 'a@example.com', 'Zoë', '1990-01-31'), (2, 'b@example.com', '中文', NULL), (3, 'c@example.com', NULL, '2000-02-29');
INSERT INTO shop.orders VALUES (1, 1, 12.5, 'paid', 'it''s a \\ note', '2026-01-02 03:04:05.678'), (2, 1, 0, 'new', NULL, NULL), (900000, 3, -7.125, 'new', '', '2026-12-31 23:59:59');
INSERT INTO shop.stock VALUES ('A-1', 1, 5), ('A-1', 2, 0), ('b-2', 1, NULL);
INSERT INTO shop.kinds VALUES (1, 1, -128, 1.5, 0.25, 513, 2026, '-12:00:01.25', '2026-03-04 05:06:07.000008', 'a,b', x'00ff01', x'80', x'fffe00', 'long'), (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
