-- source: the generator, seed 65
-- needs: 6.6
CREATE DATABASE `s65_shop`;
CREATE DATABASE `S65_Öther db`;
USE `s65_shop`;
CREATE TABLE log (w INT);
CREATE TABLE all_keys (k INT PRIMARY KEY);
INSERT INTO all_keys VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9), (10), (11), (12), (13), (14), (15), (16), (17), (18), (19), (20), (21), (22), (23), (24), (25), (26), (27), (28), (29), (30), (31), (32), (33), (34), (35), (36), (37), (38), (39), (40), (41), (42), (43), (44), (45), (46), (47), (48);
SET sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT', time_zone = 'Europe/Berlin';
-- session: 1
SET sql_mode = DEFAULT, time_zone = '+00:00';
-- session: 2
SET sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT', time_zone = '+08:00';
-- session: 3
SET sql_mode = DEFAULT, time_zone = '-03:30';
-- repeat: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (28, 4, 0, 'a', '1e3', '2020-07-01 12:34:56'), (32, 4, 0, '1.5', '[1, 2]', '1970-01-02 00:00:01'), (16, 4, 2, 'a', 'null', '2020-07-01 12:34:56'), (24, 4, 0, 'b ', DEFAULT, '0000-00-00 00:00:00')
-- session: 0
-- try: CREATE TABLE `S65_Öther db`.`t11` (k INT NOT NULL, w INT NOT NULL DEFAULT 0, n INT, `c0` BLOB NULL, `Col1` CHAR(8) NOT NULL DEFAULT 'b ', `c2` TIMESTAMP NULL, PRIMARY KEY (k) /*T![clustered_index] NONCLUSTERED */)
-- wait
-- repeat: INSERT IGNORE INTO `s65_shop`.`Orders12` (k, w, n, `a b0`) VALUES ('4ssx', 4, 1, 'a,invalid'), ('4ssx', 4, 1, 'a,invalid'), ('4ssx', 4, 1, DEFAULT), ('4ssx', 4, 1, DEFAULT), ('4ssx', 4, 1, 'a,invalid'), ('4ä', 4, 0, 'a,b')
-- try: CREATE TABLE `s65_shop`.`Orders12` (k CHAR(12) COLLATE utf8mb4_unicode_ci NOT NULL, w INT NOT NULL DEFAULT 0, n INT, `a b0` SET('b','a','1') NULL DEFAULT 'a,invalid', PRIMARY KEY (k) /*T![clustered_index] NONCLUSTERED */)
-- wait
-- session: 1
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (13, 1, 2, DEFAULT, '0', '0000-00-00 00:00:00'), (13, 1, 2, DEFAULT, '0', '0000-00-00 00:00:00')
-- session: 2
-- try: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (6, 2, 1, NULL, 'a', DEFAULT), (6, 2, 1, NULL, 'a', DEFAULT), (38, 2, 1, 'a', '2.5', '2020-07-01 12:34:56'), (14, 2, 2, '', '"a"', NULL), (26, 2, 2, '', 'b ', '0000-00-00 00:00:00') ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: REPLACE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (11, 3, 2, x'00', '1.5', '2038-01-18 03:14:07'), (19, 3, 0, x'ff00', NULL, '2038-01-18 03:14:07'), (19, 3, 1, DEFAULT, '0', NULL), (15, 3, 1, NULL, '20200229', '1970-01-02 00:00:01')
-- session: 1
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `a b0`) VALUES ('1ä', 1, 1, ''), ('1ß', 1, 1, 4), ('1s', 1, 1, '')
-- session: 2
-- try: INSERT INTO `s65_shop`.`Orders12` (k, w, n, `a b0`) VALUES ('2A', 2, 0, ''), ('2\\', 2, 0, 'a,b'), ('2s', 2, 0, 'a,b'), ('2b', 2, 2, 7), ('2b', 2, 2, 7) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: INSERT INTO `s65_shop`.`Orders12` (k, w, n, `a b0`) VALUES ('3s', 3, 1, ''), ('3A', 3, 2, 'a,b'), ('3A', 3, 2, 'a,b'), ('3s', 3, 2, '') ON DUPLICATE KEY UPDATE n = n + 1
-- session: 0
-- try: DROP TABLE `s65_shop`.`ORDERs12`
-- session: 1
BEGIN OPTIMISTIC;
-- try: INSERT INTO `s65_shop`.log VALUES (1)
-- session: 0
-- try: CREATE TABLE `s65_shop`.`Orders12` (k INT, w INT NOT NULL DEFAULT 0, n INT, `ö``0` FLOAT NULL DEFAULT 0.1, `Col1` DOUBLE NULL, `c2` DATETIME(6) NOT NULL DEFAULT '2020-02-29 12:34:56.5', KEY (k)) PARTITION BY HASH (k) PARTITIONS 3
-- session: 1
-- try: INSERT IGNORE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (17, 1, 1, 1e-20, 0.1, '1000-01-01 00:00:00'), (17, 1, 1, 1e-20, 0.1, '1000-01-01 00:00:00')
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (21, 1, 0, 0.1, 1, '2020-07-01 00:00:00.000499'), (21, 1, 0, 1999, 0.5, '2020-12-31 23:59:59.999999'), (13, 1, 1, 0, 0.5, '1000-01-01 00:00:00'), (37, 1, 2, 0.1, 0.5, '2020-12-31 23:59:59.999999')
-- try: UPDATE `s65_shop`.`Orders12` SET k = (k + 4) % 48 WHERE w = 1 ORDER BY k DESC
-- try: UPDATE `s65_shop`.`Orders12` SET k = (k + 4) % 48 WHERE w = 1 ORDER BY k DESC
-- try: COMMIT
-- session: 2
BEGIN OPTIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: INSERT INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (18, 2, 1, 1, 123456.7895, '1000-01-01 00:00:00'), (38, 2, 2, 3e38, 1e18, '2020-12-31 23:59:59.999999'), (22, 2, 1, DEFAULT, DEFAULT, DEFAULT) ON DUPLICATE KEY UPDATE n = n + 1
-- try: INSERT INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (34, 2, 1, DEFAULT, 1e15, '0000-00-00 00:00:00'), (34, 2, 1, DEFAULT, 1e15, '0000-00-00 00:00:00') ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (7, 3, 1, x'00', 'ä😀', '0000-00-00 00:00:00'), (3, 3, 2, x'00', '[1, 2]', '0000-00-00 00:00:00'), (7, 3, 0, NULL, '', '0000-00-00 00:00:00') ON DUPLICATE KEY UPDATE n = n + 1
-- try: UPDATE `S65_Öther db`.`t11` SET `Col1` = 'a,b' WHERE w = 3 AND n = 1
-- try: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`) VALUES (23, 3, 1, '1999', '007', '0000-00-00 00:00:00'), (7, 3, 0, '', 'ä😀', NULL), (7, 3, 1, NULL, ' c', '2038-01-18 03:14:07'), (7, 3, 1, NULL, ' c', '2038-01-18 03:14:07'), (31, 3, 0, '', '20200229', DEFAULT) ON DUPLICATE KEY UPDATE n = n + 1
-- session: 1
-- try: UPDATE `s65_shop`.`Orders12` SET `ö``0` = 3e38 WHERE w = 1 AND n = 1
-- session: 2
-- try: DELETE FROM `S65_Öther db`.`t11` WHERE w = 2 LIMIT 2
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
-- session: 0
SET sql_mode = 'STRICT_TRANS_TABLES,NO_BACKSLASH_ESCAPES', time_zone = '+08:00';
-- session: 1
BEGIN OPTIMISTIC;
-- try: UPDATE `s65_shop`.`Orders12` SET `ö``0` = 2.5 WHERE w = 1 LIMIT 2
-- session: 0
-- meanwhile: CREATE VIEW `s65_shop`.`a b``c13` AS SELECT `s65_shop`.`Orders12`.k FROM `s65_shop`.`Orders12` WHERE `s65_shop`.`Orders12`.w > 1
-- session: 2
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (18, 2, 2, 16777216, 1e18, '9999-12-31 23:59:59.4'), (22, 2, 0, -1.5, DEFAULT, '9999-12-31 23:59:59.4'), (22, 2, 0, -1.5, DEFAULT, '9999-12-31 23:59:59.4'), (46, 2, 2, 1e-20, 1999, '1000-01-01 00:00:00'), (10, 2, 1, -1.5, 1e15, '0000-00-00 00:00:00'), (10, 2, 1, -1.5, 1e15, '0000-00-00 00:00:00')
-- try: DELETE FROM `s65_shop`.`Orders12` WHERE w = 2 ORDER BY k DESC LIMIT 1
-- session: 1
-- try: DELETE FROM `s65_shop`.`Orders12` WHERE w = 1 AND n = 1
-- try: UPDATE `s65_shop`.`Orders12` SET k = 37 WHERE w = 1 LIMIT 1
-- try: UPDATE `s65_shop`.`Orders12` SET k = (k + 4) % 48 WHERE w = 1 ORDER BY k DESC
-- try: COMMIT
-- session: 2
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (10, 2, 0, -1.5, 1e15, '1000-01-01 00:00:00')
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (18, 2, 1, 0.5, 1e18, '9999-12-31 23:59:59.4'), (NULL, 2, 1, 0.5, 1, '2020-02-29 12:34:56.5'), (2, 2, 2, 1, 1.005, '2020-02-29 12:34:56.5')
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (26, 2, 1, NULL, 1.7976931348623157e308, '2020-02-29 12:34:56.5'), (26, 2, 1, NULL, 1.7976931348623157e308, '2020-02-29 12:34:56.5')
-- wait
BEGIN PESSIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (NULL, 2, 2, 2.5, 2.5, '1000-01-01 00:00:00')
-- session: 3
-- try: UPDATE `S65_Öther db`.`t11` SET k = 35 WHERE w = 3 LIMIT 1
-- session: 1
-- try: UPDATE `s65_shop`.`Orders12` SET `c2` = '9999-12-31 23:59:59.4' WHERE w = 1 ORDER BY k DESC LIMIT 1
-- session: 2
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (26, 2, 1, DEFAULT, 0, '1000-01-01 00:00:00'), (34, 2, 2, 1999, 123456.7895, '1000-01-01 00:00:00'), (46, 2, 2, 1, 1e-18, '1000-01-01 00:00:00'), (14, 2, 1, -1.5, 1.005, NULL)
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
-- session: 0
-- try: ALTER TABLE `S65_Öther db`.`t11` ADD COLUMN `Col14` BINARY(4) NULL DEFAULT x'ff00' FIRST
-- session: 2
BEGIN PESSIMISTIC;
-- session: 3
BEGIN OPTIMISTIC;
-- session: 2
-- try: UPDATE `S65_Öther db`.`t11` SET n = n + 1 WHERE w = 2 LIMIT 1
-- try: UPDATE `S65_Öther db`.`t11` SET k = 10 WHERE w = 2 LIMIT 1
-- session: 3
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (31, 3, 1, 1234567, 1999, '1000-01-01 00:00:00'), (15, 3, 1, 0.5, 123456.7895, '2020-07-01 00:00:00.000499')
-- session: 1
-- try: DELETE FROM `S65_Öther db`.`t11` WHERE w = 1
-- try: DELETE FROM `S65_Öther db`.`t11` WHERE w = 1 LIMIT 1
-- session: 2
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`) VALUES (26, 2, 1, x'00', '1.5', '2020-07-01 12:34:56', NULL), (2, 2, 1, x'00', '', '2038-01-18 03:14:07', '1.5'), (10, 2, 2, x'c3a4', NULL, '0000-00-00 00:00:00', DEFAULT), (34, 2, 1, DEFAULT, 'ä😀', '2020-07-01 12:34:56', x'c3a4')
-- try: UPDATE `S65_Öther db`.`t11` SET k = (k + 4) % 48 WHERE w = 2 ORDER BY k DESC
-- try: UPDATE `S65_Öther db`.`t11` SET k = 26 WHERE w = 2 LIMIT 1
-- session: 3
-- try: ROLLBACK
-- session: 2
-- try: COMMIT
SET sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT', time_zone = '+08:00';
-- session: 0
-- try: ALTER TABLE `S65_Öther db`.`t11` ADD цена15 SMALLINT DEFAULT 12
-- repeat: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`) VALUES (12, 4, 0, DEFAULT, '2', '1970-01-02 00:00:01', NULL) ON DUPLICATE KEY UPDATE n = n + 1
-- repeat: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (32, 4, 1, 'a', '1', '1970-01-02 00:00:01', x'c3a4', '1'), (32, 4, 1, 'a', '1', '1970-01-02 00:00:01', x'c3a4', '1'), (8, 4, 0, x'00', '20200229', DEFAULT, x'ff00', '1'), (8, 4, 0, x'00', '20200229', DEFAULT, x'ff00', '1'), (24, 4, 1, x'ff00', '0', '1970-01-02 00:00:01', x'c3a4', NULL), (44, 4, 1, x'5c27', NULL, '2038-01-18 03:14:07', x'00', 'a')
-- try: ALTER TABLE `S65_Öther db`.`t11` CHANGE `t11`.`ЦЕна15` price15 BIGINT UNSIGNED, ADD COLUMN `a b16` VARBINARY(3) NULL AFTER k
-- wait
-- session: 2
BEGIN PESSIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (34, 2, 1, x'00', '007', '2038-01-18 03:14:07', '1999', x'ff00'), (22, 2, 0, '1.5', DEFAULT, '0000-00-00 00:00:00', 'a', x'ff00'), (42, 2, 1, x'5c27', '2.5', '1970-01-02 00:00:01', '', '1.5'), (42, 2, 1, x'5c27', '2.5', '1970-01-02 00:00:01', '', '1.5'), (18, 2, 0, x'ff00', '"a"', '1970-01-02 00:00:01', DEFAULT, NULL)
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (14, 2, 1, 'b ', '69', '2038-01-18 03:14:07', '', ''), (14, 2, 1, 'b ', '69', '2038-01-18 03:14:07', '', '')
-- session: 3
-- try: INSERT IGNORE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (19, 3, 0, 1, 20200229, '2020-07-01 00:00:00.000499'), (23, 3, 0, 0, DEFAULT, DEFAULT)
-- session: 1
-- try: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (5, 1, 0, x'00', 'D:\\x', '2038-01-18 03:14:07', NULL, x'5c27'), (5, 1, 0, x'00', 'D:\\x', '2038-01-18 03:14:07', NULL, x'5c27'), (21, 1, 2, 'b ', '2', '2038-01-18 03:14:07', '1999', DEFAULT), (13, 1, 1, x'00', '1', '2038-01-18 03:14:07', 'a', x'ff00'), (13, 1, 1, x'00', '1', '2038-01-18 03:14:07', 'a', x'ff00'), (45, 1, 2, '', '-1', '0000-00-00 00:00:00', x'00', x'00') ON DUPLICATE KEY UPDATE n = n + 1
-- try: UPDATE `S65_Öther db`.`t11` SET n = n + 1 WHERE w = 1 AND n = 1
-- session: 2
-- try: UPDATE `s65_shop`.`Orders12` SET k = (k + 4) % 48 WHERE w = 2 ORDER BY k DESC
-- try: INSERT IGNORE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (30, 2, 1, DEFAULT, 20200229, '0000-00-00 00:00:00'), (30, 2, 1, 0.5, 123456.7895, '1000-01-01 00:00:00'), (42, 2, 2, NULL, 1.005, '2020-02-29 12:34:56.5')
-- try: REPLACE INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (18, 2, 0, 0.1, 0.1, '2020-07-01 00:00:00.000499'), (18, 2, 0, 0.1, 0.1, '2020-07-01 00:00:00.000499'), (NULL, 2, 1, DEFAULT, 2.5, '9999-12-31 23:59:59.4')
-- session: 3
-- try: COMMIT
-- session: 2
-- try: ROLLBACK
-- session: 0
-- try: ALTER TABLE `S65_Öther db`.`t11` ADD größe17 SMALLINT DEFAULT 12
-- session: 1
BEGIN OPTIMISTIC;
-- try: REPLACE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (25, 1, 1, '1.5', '', '2038-01-18 03:14:07', x'c3a4', x'5c27'), (5, 1, 1, DEFAULT, '-0.5', '0000-00-00 00:00:00', '1999', '1'), (5, 1, 1, DEFAULT, '-0.5', '0000-00-00 00:00:00', '1999', '1'), (13, 1, 0, x'00', 'b ', '0000-00-00 00:00:00', DEFAULT, ''), (25, 1, 0, x'ff00', '007', '1970-01-02 00:00:01', x'ff00', 'a')
-- try: REPLACE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (37, 1, 0, '1', '', '2020-07-01 12:34:56', x'ff00', x'5c27'), (37, 1, 0, '1', '', '2020-07-01 12:34:56', x'ff00', x'5c27'), (45, 1, 0, x'5c27', '2.5', '1970-01-02 00:00:01', x'ff00', 'a'), (37, 1, 0, x'00', '007', '0000-00-00 00:00:00', x'00', x'ff00'), (29, 1, 0, NULL, '1e3', DEFAULT, x'5c27', DEFAULT)
-- try: UPDATE `S65_Öther db`.`t11` SET n = n + 1 WHERE w = 1 ORDER BY k DESC LIMIT 1
-- session: 0
-- meanwhile: ALTER TABLE `S65_Öther db`.`t11` CHANGE `t11`.`GrÖßE17` price17 BIGINT UNSIGNED, ADD COLUMN `a b18` CHAR(8) NULL FIRST
-- session: 2
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (10, 2, 2, '1', 'b ', NULL, x'ff00', 'a'), (30, 2, 2, x'c3a4', DEFAULT, '2020-07-01 12:34:56', 'a', NULL)
-- try: UPDATE `S65_Öther db`.`t11` SET n = n + 1 WHERE w = 2 ORDER BY k DESC LIMIT 1
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`) VALUES (10, 2, 1, 'b ', DEFAULT, '2038-01-18 03:14:07', 'a', x'5c27'), (10, 2, 1, x'00', '69', '1970-01-02 00:00:01', 'a', x'c3a4')
-- session: 1
-- try: UPDATE `S65_Öther db`.`t11` SET `a b16` = NULL WHERE w = 1
-- try: COMMIT
-- session: 2
-- try: DELETE FROM `S65_Öther db`.`t11` WHERE w = 2
-- try: UPDATE `S65_Öther db`.`t11` SET `a b16` = NULL WHERE w = 2 LIMIT 2
-- try: UPDATE `S65_Öther db`.`t11` SET `Col1` = 'null' WHERE w = 2 LIMIT 1
-- wait
BEGIN OPTIMISTIC;
-- session: 3
BEGIN PESSIMISTIC;
-- session: 2
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`, `a b18`) VALUES (22, 2, 2, NULL, '-0.5', '2038-01-18 03:14:07', NULL, '', NULL), (46, 2, 2, '1999', 'b ', '2038-01-18 03:14:07', x'00', '1999', 'null'), (46, 2, 2, '1999', 'b ', '2038-01-18 03:14:07', x'00', '1999', 'null')
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`, `a b18`) VALUES (6, 2, 1, x'5c27', '1.5', DEFAULT, '1999', '1999', DEFAULT), (30, 2, 0, DEFAULT, '1.5', '1970-01-02 00:00:01', '1.5', 'b ', '[1, 2]'), (38, 2, 0, '1', 'null', NULL, '', DEFAULT, 'ä😀'), (18, 2, 0, 'b ', NULL, '2020-07-01 12:34:56', '1', x'5c27', 'A')
-- try: REPLACE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`, `a b18`) VALUES (30, 2, 2, x'00', 'A', NULL, 'b ', '1.5', 'D:\\x'), (30, 2, 2, 'a', '0', '2020-07-01 12:34:56', '1999', '1.5', '2'), (46, 2, 0, x'5c27', '2.5', '0000-00-00 00:00:00', 'a', x'c3a4', DEFAULT), (6, 2, 2, '1', 'A', '2020-07-01 12:34:56', x'ff00', '1999', ' c'), (6, 2, 2, '1', 'A', '2020-07-01 12:34:56', x'ff00', '1999', ' c')
-- session: 3
-- try: INSERT INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`, `a b18`) VALUES (23, 3, 0, x'ff00', '12:34:56', '2020-07-01 12:34:56', x'c3a4', x'00', '12:34:56') ON DUPLICATE KEY UPDATE n = n + 1
-- try: INSERT IGNORE INTO `S65_Öther db`.`t11` (k, w, n, `c0`, `Col1`, `c2`, `Col14`, `a b16`, `a b18`) VALUES (39, 3, 1, '1999', 'a', '2020-07-01 12:34:56', '1.5', '1', '12:34:56'), (19, 3, 0, '1.5', 'null', NULL, '1999', x'c3a4', '2')
-- session: 1
-- try: UPDATE `S65_Öther db`.`t11` SET k = (k + 4) % 48 WHERE w = 1 ORDER BY k DESC
-- session: 2
-- try: INSERT INTO `s65_shop`.`Orders12` (k, w, n, `ö``0`, `Col1`, `c2`) VALUES (2, 2, 0, 0.1, 20200229, '1000-01-01 00:00:00') ON DUPLICATE KEY UPDATE n = n + 1
-- session: 3
-- try: COMMIT
-- session: 2
-- try: COMMIT
