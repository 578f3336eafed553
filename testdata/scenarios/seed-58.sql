-- source: the generator, seed 58
-- needs: 6.6
CREATE DATABASE `s58_shop`;
CREATE DATABASE `S58_Öther db`;
USE `s58_shop`;
CREATE TABLE log (w INT);
CREATE TABLE all_keys (k INT PRIMARY KEY);
INSERT INTO all_keys VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9), (10), (11), (12), (13), (14), (15), (16), (17), (18), (19), (20), (21), (22), (23), (24), (25), (26), (27), (28), (29), (30), (31), (32), (33), (34), (35), (36), (37), (38), (39), (40), (41), (42), (43), (44), (45), (46), (47), (48);
SET sql_mode = DEFAULT, time_zone = '+08:00';
-- session: 1
SET sql_mode = DEFAULT, time_zone = 'Europe/Berlin';
-- session: 2
SET sql_mode = '', time_zone = '+00:00';
-- session: 3
SET sql_mode = 'NO_BACKSLASH_ESCAPES', time_zone = '+08:00';
-- repeat: INSERT INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (48, 4, 0, 1e-20), (48, 4, 0, 1e-20), (44, 4, 0, -1.5) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 0
-- try: CREATE TABLE `S58_Öther db`.`заказ11` (k INT, w INT NOT NULL DEFAULT 0, n INT, `Col0` FLOAT NULL, g VARCHAR(40) AS (CONCAT(n, '\\t')) STORED, f0 VARCHAR(255) DEFAULT 'x', f1 VARCHAR(255) DEFAULT 'x', f2 VARCHAR(255) DEFAULT 'x', f3 VARCHAR(255) DEFAULT 'x', f4 VARCHAR(255) DEFAULT 'x', f5 VARCHAR(255) DEFAULT 'x', f6 VARCHAR(255) DEFAULT 'x', f7 VARCHAR(255) DEFAULT 'x', f8 VARCHAR(255) DEFAULT 'x', f9 VARCHAR(255) DEFAULT 'x', f10 VARCHAR(255) DEFAULT 'x', f11 VARCHAR(255) DEFAULT 'x', f12 VARCHAR(255) DEFAULT 'x', f13 VARCHAR(255) DEFAULT 'x', f14 VARCHAR(255) DEFAULT 'x', f15 VARCHAR(255) DEFAULT 'x', f16 VARCHAR(255) DEFAULT 'x', f17 VARCHAR(255) DEFAULT 'x', f18 VARCHAR(255) DEFAULT 'x', f19 VARCHAR(255) DEFAULT 'x', f20 VARCHAR(255) DEFAULT 'x', f21 VARCHAR(255) DEFAULT 'x', f22 VARCHAR(255) DEFAULT 'x', f23 VARCHAR(255) DEFAULT 'x', f24 VARCHAR(255) DEFAULT 'x', f25 VARCHAR(255) DEFAULT 'x', f26 VARCHAR(255) DEFAULT 'x', f27 VARCHAR(255) DEFAULT 'x', f28 VARCHAR(255) DEFAULT 'x', f29 VARCHAR(255) DEFAULT 'x', f30 VARCHAR(255) DEFAULT 'x', f31 VARCHAR(255) DEFAULT 'x', f32 VARCHAR(255) DEFAULT 'x', f33 VARCHAR(255) DEFAULT 'x', f34 VARCHAR(255) DEFAULT 'x', f35 VARCHAR(255) DEFAULT 'x', f36 VARCHAR(255) DEFAULT 'x', f37 VARCHAR(255) DEFAULT 'x', f38 VARCHAR(255) DEFAULT 'x', f39 VARCHAR(255) DEFAULT 'x', f40 VARCHAR(255) DEFAULT 'x', f41 VARCHAR(255) DEFAULT 'x', f42 VARCHAR(255) DEFAULT 'x', f43 VARCHAR(255) DEFAULT 'x', f44 VARCHAR(255) DEFAULT 'x', f45 VARCHAR(255) DEFAULT 'x', f46 VARCHAR(255) DEFAULT 'x', f47 VARCHAR(255) DEFAULT 'x', f48 VARCHAR(255) DEFAULT 'x', f49 VARCHAR(255) DEFAULT 'x', f50 VARCHAR(255) DEFAULT 'x', f51 VARCHAR(255) DEFAULT 'x', f52 VARCHAR(255) DEFAULT 'x', f53 VARCHAR(255) DEFAULT 'x', f54 VARCHAR(255) DEFAULT 'x', f55 VARCHAR(255) DEFAULT 'x', f56 VARCHAR(255) DEFAULT 'x', f57 VARCHAR(255) DEFAULT 'x', f58 VARCHAR(255) DEFAULT 'x', f59 VARCHAR(255) DEFAULT 'x', f60 VARCHAR(255) DEFAULT 'x', f61 VARCHAR(255) DEFAULT 'x', f62 VARCHAR(255) DEFAULT 'x', f63 VARCHAR(255) DEFAULT 'x', f64 VARCHAR(255) DEFAULT 'x', f65 VARCHAR(255) DEFAULT 'x', f66 VARCHAR(255) DEFAULT 'x', f67 VARCHAR(255) DEFAULT 'x', f68 VARCHAR(255) DEFAULT 'x', f69 VARCHAR(255) DEFAULT 'x', f70 VARCHAR(255) DEFAULT 'x', f71 VARCHAR(255) DEFAULT 'x', f72 VARCHAR(255) DEFAULT 'x', f73 VARCHAR(255) DEFAULT 'x', f74 VARCHAR(255) DEFAULT 'x', f75 VARCHAR(255) DEFAULT 'x', f76 VARCHAR(255) DEFAULT 'x', f77 VARCHAR(255) DEFAULT 'x', f78 VARCHAR(255) DEFAULT 'x', f79 VARCHAR(255) DEFAULT 'x', UNIQUE KEY (k)) PARTITION BY LIST (k DIV 16) (PARTITION p0 VALUES IN (0, NULL), PARTITION p1 VALUES IN (1), PARTITION p2 VALUES IN (2, 3))
-- wait
-- repeat: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`) VALUES ('4ä', 4, 1, '1000-01-01 00:00:00', NULL, 123456), ('4ä', 4, 1, '1000-01-01 00:00:00', NULL, 123456), ('4', 4, 1, '9999-12-31 23:59:59.4', NULL, NULL), ('4\\', 4, 0, '2020-07-01 00:00:00.000499', 1, -1), ('4s', 4, 1, '1000-01-01 00:00:00', DEFAULT, NULL)
-- try: CREATE TABLE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k VARCHAR(12) NOT NULL, w INT NOT NULL DEFAULT 0, n INT, `c0` DATETIME(6) NOT NULL DEFAULT '9999-12-31 23:59:59.4', `c1` BIGINT NULL, `Col2` BIGINT NULL, PRIMARY KEY (k(3)))
-- wait
-- session: 1
-- try: INSERT IGNORE INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (25, 1, 2, 1234567), (29, 1, 0, 2.5), (5, 1, 1, 1)
-- session: 2
-- try: INSERT IGNORE INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (30, 2, 0, 1e-20), (30, 2, 0, 1e-20)
-- session: 3
-- try: INSERT IGNORE INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (15, 3, 1, -1.5), (15, 3, 1, -1.5), (15, 3, 0, NULL)
-- session: 1
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`) VALUES ('1b', 1, 0, DEFAULT, DEFAULT, 0), ('1ssx', 1, 1, '0000-00-00 00:00:00', 0, 1999), ('1\\', 1, 2, '2020-02-29 12:34:56.5', 2, DEFAULT), ('1ssx', 1, 1, '2020-12-31 23:59:59.999999', DEFAULT, 0) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 2
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`) VALUES ('2a', 2, 0, '2020-02-29 12:34:56.5', 1, 1), ('2ß', 2, 0, '9999-12-31 23:59:59.4', -9223372036854775808, NULL), ('2ß', 2, 0, '9999-12-31 23:59:59.4', -9223372036854775808, NULL), ('2s', 2, 0, DEFAULT, 16777217, NULL), ('2ä', 2, 1, '2020-02-29 12:34:56.5', 123456, 20200229) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`) VALUES ('3a ', 3, 0, NULL, 16777217, NULL), ('3a ', 3, 0, NULL, 16777217, NULL), ('3\\', 3, 1, '2020-12-31 23:59:59.999999', 16777217, 0), ('3ss', 3, 2, '2020-02-29 12:34:56.5', 69, 1999), ('3ssx', 3, 1, '2020-02-29 12:34:56.5', 69, 2) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 0
-- try: ALTER TABLE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` ADD цена13 SMALLINT DEFAULT 12
-- repeat: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`) VALUES ('4s', 4, 2, '2020-02-29 12:34:56.5', 0, 1), ('4b', 4, 2, '2020-12-31 23:59:59.999999', 1, 1), ('4b', 4, 2, '2020-12-31 23:59:59.999999', 1, 1), ('4ä', 4, 0, '2020-12-31 23:59:59.999999', DEFAULT, 69) ON DUPLICATE KEY UPDATE n = n + 1
-- repeat: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('4', 4, 1, DEFAULT, -1, 69, 97), ('4ß', 4, 2, '9999-12-31 23:59:59.4', NULL, DEFAULT, 1), ('4b', 4, 2, DEFAULT, 9223372036854775807, -9223372036854775808, 511), ('4a', 4, 0, '9999-12-31 23:59:59.4', -1, DEFAULT, 1), ('4a', 4, 0, '9999-12-31 23:59:59.4', -1, DEFAULT, 1)
-- try: ALTER TABLE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` CHANGE `Цена13` price13 BIGINT UNSIGNED, ADD COLUMN `ö``14` BIT(9) NOT NULL DEFAULT 97 FIRST
-- wait
-- session: 2
BEGIN PESSIMISTIC;
-- session: 3
BEGIN OPTIMISTIC;
-- session: 2
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET k = '2ß' WHERE w = 2 LIMIT 1
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 2
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 2 AND n = 1
-- session: 3
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('3', 3, 2, '2020-02-29 12:34:56.5', NULL, -1, 1), ('3', 3, 2, '2020-02-29 12:34:56.5', NULL, -1, 1), ('3', 3, 0, DEFAULT, 1, 2, 97)
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('3A', 3, 1, '1000-01-01 00:00:00', 20200229, 2, 0), ('3ssx', 3, 1, '1000-01-01 00:00:00', 0, 20200229123456, 49)
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 3 ORDER BY k DESC LIMIT 1
-- session: 1
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('1s', 1, 2, DEFAULT, 1, 69, 2), ('1a', 1, 0, '2020-02-29 12:34:56.5', -1, -9223372036854775808, 97), ('1ä', 1, 2, '1000-01-01 00:00:00', 123456, 123456, 1)
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('1ssx', 1, 1, '0000-00-00 00:00:00', 20200229123456, 69, 97)
-- session: 2
-- try: UPDATE `S58_Öther db`.`заказ11` SET n = n + 1 WHERE w = 2 LIMIT 1
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
-- session: 0
-- try: ALTER TABLE `S58_Öther db`.`xXxXxXXXXXxxXxXxXxXxXxxxXXXXxXxXXXXXXXXxxXXxxXXxxxxXXXxXxXxXXX12` DROP PRIMARY KEY
-- session: 2
BEGIN PESSIMISTIC;
-- session: 3
BEGIN OPTIMISTIC;
-- session: 2
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2ss', 2, 2, '2020-07-01 00:00:00.000499', 1999, DEFAULT, 97)
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET `ö``14` = 1 WHERE w = 2 LIMIT 1
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET k = '2a' WHERE w = 2 LIMIT 1
-- session: 3
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 3 AND n = 1
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET n = n + 1 WHERE w = 3 LIMIT 1
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('3a ', 3, 0, '2020-12-31 23:59:59.999999', 9223372036854775807, 123456, 2), ('3ß', 3, 1, '2020-12-31 23:59:59.999999', 20200229, NULL, 49), ('3ß', 3, 1, '2020-12-31 23:59:59.999999', 20200229, NULL, 49), ('3s', 3, 0, '1000-01-01 00:00:00', NULL, 2, DEFAULT), ('3a', 3, 1, '9999-12-31 23:59:59.4', 1999, -1, 511)
-- session: 1
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('1ssx', 1, 1, '2020-02-29 12:34:56.5', 9007199254740993, 2, 1), ('1ssx', 1, 1, '2020-12-31 23:59:59.999999', 1, 1, 511), ('1s', 1, 2, '2020-02-29 12:34:56.5', 1, 9007199254740993, 97) ON DUPLICATE KEY UPDATE n = n + 1
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET `c1` = -9223372036854775808 WHERE w = 1 LIMIT 1
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 1 ORDER BY k DESC LIMIT 1
-- session: 2
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2a', 2, 2, '2020-12-31 23:59:59.999999', -9223372036854775808, -9223372036854775808, 2), ('2a', 2, 2, '2020-12-31 23:59:59.999999', -9223372036854775808, -9223372036854775808, 2), ('2ä', 2, 1, DEFAULT, NULL, 2, 49), ('2ä', 2, 1, DEFAULT, NULL, 2, 49), ('2ss', 2, 2, '0000-00-00 00:00:00', -1, 9223372036854775807, 97), ('2s', 2, 2, '0000-00-00 00:00:00', DEFAULT, DEFAULT, DEFAULT), ('2s', 2, 2, '0000-00-00 00:00:00', DEFAULT, DEFAULT, DEFAULT)
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2s', 2, 1, NULL, -9223372036854775808, DEFAULT, 1), ('2ß', 2, 0, '0000-00-00 00:00:00', 1, -1, NULL), ('2ß', 2, 0, '0000-00-00 00:00:00', 1, -1, NULL), ('2ä', 2, 0, '9999-12-31 23:59:59.4', -9223372036854775808, 20200229123456, 2), ('2a ', 2, 0, '2020-07-01 00:00:00.000499', 123456, 20200229123456, 0)
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET n = n + 1 WHERE w = 2
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
-- repeat: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('4b', 4, 0, '2020-12-31 23:59:59.999999', 123456, 20200229, 97), ('4a', 4, 1, NULL, 0, 9007199254740993, 97), ('4a ', 4, 0, '2020-02-29 12:34:56.5', 16777217, -9223372036854775808, 2), ('4a ', 4, 0, '2020-02-29 12:34:56.5', 16777217, -9223372036854775808, 2), ('4A', 4, 1, '2020-12-31 23:59:59.999999', 2, 20200229123456, 49), ('4A', 4, 1, '2020-12-31 23:59:59.999999', 2, 20200229123456, 49)
-- repeat: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('4\\', 4, 1, '2020-02-29 12:34:56.5', DEFAULT, -1, 2)
-- session: 0
-- try: ALTER TABLE `S58_Öther dB`.`xxXxxXXXXXxXxXXxxxxXxxxXxXxxXxxXxXXXXxxxxXXxxXxxxXxxxxXxxxXXXx12` DROP PRIMARY KEY
-- wait
-- session: 2
BEGIN OPTIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 2 LIMIT 1
-- session: 3
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET k = '3a ' WHERE w = 3 LIMIT 1
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('3b', 3, 0, '2020-02-29 12:34:56.5', 0, 16777217, 1), ('3', 3, 0, '2020-02-29 12:34:56.5', 16777217, -9223372036854775808, NULL) ON DUPLICATE KEY UPDATE n = n + 1
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 3 LIMIT 1
-- session: 1
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('1ss', 1, 2, '2020-02-29 12:34:56.5', 20200229123456, 16777217, 2), ('1a', 1, 1, '0000-00-00 00:00:00', 9007199254740993, 16777217, 49), ('1s', 1, 2, '0000-00-00 00:00:00', DEFAULT, 16777217, 2)
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET `Col2` = -1 WHERE w = 1
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 1 LIMIT 1
-- session: 2
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2ß', 2, 1, '2020-02-29 12:34:56.5', 69, 0, 97)
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2ssx', 2, 2, '2020-12-31 23:59:59.999999', 1999, 20200229, 0), ('2ssx', 2, 2, '2020-12-31 23:59:59.999999', 1999, 20200229, 0), ('2a ', 2, 1, '2020-07-01 00:00:00.000499', 2, 69, 511), ('2a ', 2, 1, '2020-07-01 00:00:00.000499', 2, 69, 511), ('2\\', 2, 1, '2020-02-29 12:34:56.5', 2, 0, 1), ('2ß', 2, 0, DEFAULT, 123456, 123456, DEFAULT)
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2a', 2, 2, '2020-12-31 23:59:59.999999', 123456, -9223372036854775808, 0), ('2a', 2, 2, '2020-12-31 23:59:59.999999', 123456, -9223372036854775808, 0), ('2\\', 2, 2, '2020-02-29 12:34:56.5', 16777217, 123456, 97), ('2a ', 2, 2, '0000-00-00 00:00:00', -1, -9223372036854775808, 49), ('2ss', 2, 1, NULL, -9223372036854775808, 9223372036854775807, DEFAULT) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: COMMIT
-- session: 2
-- try: ROLLBACK
-- session: 0
-- try: CREATE VIEW `S58_Öther db`.`t17` AS SELECT k, w FROM `S58_Öther db`.`xxXXXXxxXxxxxxXxxxXxxxxxxXXxXxXXXxxXxxxxXxxxXXXXxXxxXXXxXxXXXX12`
-- session: 2
BEGIN OPTIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('2s', 2, 2, '2020-12-31 23:59:59.999999', 20200229123456, 9223372036854775807, NULL)
-- session: 3
-- try: INSERT INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`) VALUES ('3ss', 3, 2, NULL, 9007199254740993, 9223372036854775807, 49), ('3a ', 3, 0, '2020-02-29 12:34:56.5', 123456, -1, 97), ('3a', 3, 2, '1000-01-01 00:00:00', 69, 2, NULL), ('3a', 3, 2, '1000-01-01 00:00:00', 69, 2, NULL) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 1
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET k = '1ß' WHERE w = 1 LIMIT 1
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 1 LIMIT 2
-- session: 2
-- try: INSERT INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (30, 2, 0, 1234567), (30, 2, 0, 1234567), (6, 2, 1, 16777216), (34, 2, 1, 0.1), (18, 2, 2, 1234567) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
-- session: 3
SET sql_mode = DEFAULT, time_zone = '+00:00';
-- session: 0
-- try: ALTER TABLE `S58_ÖthEr db`.`xXxxxXxxXxxxxXXxXXxXxXxXxxxxXXxXxXxxXXXXXXXxxxxXXxXxxxxXXxxxxx12` ADD COLUMN `c18` BIT(9) NULL
-- session: 2
BEGIN PESSIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET k = '2' WHERE w = 2 LIMIT 1
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`, `c18`) VALUES ('2ss', 2, 2, '2020-07-01 00:00:00.000499', 16777217, 0, 0, 1), ('2ss', 2, 2, '2020-07-01 00:00:00.000499', 16777217, 0, 0, 1), ('2', 2, 0, '0000-00-00 00:00:00', 69, 16777217, 49, 511), ('2\\', 2, 2, '2020-07-01 00:00:00.000499', 69, 9223372036854775807, 97, 1), ('2\\', 2, 2, '2020-07-01 00:00:00.000499', 69, 9223372036854775807, 97, 1)
-- try: DELETE FROM `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` WHERE w = 2 ORDER BY k DESC LIMIT 1
-- session: 3
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET n = n + 1 WHERE w = 3 LIMIT 2
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`, `c18`) VALUES ('3ss', 3, 0, '0000-00-00 00:00:00', 16777217, NULL, 2, 49)
-- try: INSERT IGNORE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`, `c18`) VALUES ('3ä', 3, 0, '0000-00-00 00:00:00', 16777217, 20200229123456, 97, 97), ('3ä', 3, 0, '0000-00-00 00:00:00', 16777217, 20200229123456, 97, 97), ('3a ', 3, 1, '2020-07-01 00:00:00.000499', 1999, 123456, DEFAULT, 49), ('3b', 3, 1, '9999-12-31 23:59:59.4', -1, 16777217, 511, DEFAULT), ('3b', 3, 1, '9999-12-31 23:59:59.4', -1, 16777217, 511, DEFAULT)
-- session: 1
-- try: REPLACE INTO `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` (k, w, n, `c0`, `c1`, `Col2`, `ö``14`, `c18`) VALUES ('1A', 1, 2, '0000-00-00 00:00:00', 20200229123456, 123456, 49, 2), ('1', 1, 2, '1000-01-01 00:00:00', 2, NULL, 0, NULL), ('1b', 1, 1, NULL, 20200229, 123456, 511, 511), ('1\\', 1, 1, NULL, NULL, -1, 97, 49)
-- try: UPDATE `S58_Öther db`.`xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx12` SET `ö``14` = 49 WHERE w = 1 LIMIT 2
-- session: 2
-- try: REPLACE INTO `S58_Öther db`.`заказ11` (k, w, n, `Col0`) VALUES (30, 2, 0, 0), (30, 2, 0, 0), (6, 2, 0, 1234567), (2, 2, 1, 0.5), (42, 2, 1, 1999)
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
