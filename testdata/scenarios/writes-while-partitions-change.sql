-- source: TiDB v7.5.0, pkg/table/tables/partition.go:1822
-- symptom: TiDB mirrors each write into the new partitions, and an UPDATE in the first state as a DELETE. The replica lost these rows
-- needs: 7.5
-- Sessions 1 and 2 take turns at holding the job in each of its five states, while session 0 writes in autocommit.
CREATE DATABASE mirror;
CREATE TABLE mirror.tickets (id INT PRIMARY KEY, v INT) PARTITION BY RANGE (id) (PARTITION early VALUES LESS THAN (1000), PARTITION late VALUES LESS THAN (2000));
CREATE TABLE mirror.prices (id INT PRIMARY KEY, v INT);
INSERT INTO mirror.tickets VALUES (1, 0), (2, 0), (3, 0), (501, 0), (11, 0), (12, 0), (13, 0), (511, 0), (21, 0), (22, 0), (23, 0), (521, 0), (31, 0), (32, 0), (33, 0), (531, 0), (41, 0), (42, 0), (43, 0), (541, 0), (51, 0), (52, 0), (53, 0), (551, 0), (61, 0), (62, 0), (63, 0), (561, 0), (71, 0), (72, 0), (73, 0), (571, 0), (81, 0), (82, 0), (83, 0), (581, 0), (91, 0), (92, 0), (93, 0), (591, 0);
INSERT INTO mirror.prices SELECT * FROM mirror.tickets;
-- session: 1
BEGIN;
SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 3
-- meanwhile: ALTER TABLE mirror.tickets REORGANIZE PARTITION early INTO (PARTITION low VALUES LESS THAN (500), PARTITION high VALUES LESS THAN (1000))
-- session: 0
DO SLEEP(1); UPDATE mirror.tickets SET v = v + 1 WHERE id IN (1, 501); UPDATE mirror.tickets SET id = id + 503 WHERE id = 2; DELETE FROM mirror.tickets WHERE id = 3; INSERT INTO mirror.tickets VALUES (4, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 1
UPDATE mirror.tickets SET v = v + 1 WHERE id IN (11, 511); UPDATE mirror.tickets SET id = id + 503 WHERE id = 12; DELETE FROM mirror.tickets WHERE id = 13; INSERT INTO mirror.tickets VALUES (14, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.tickets SET v = v + 1 WHERE id IN (21, 521); UPDATE mirror.tickets SET id = id + 503 WHERE id = 22; DELETE FROM mirror.tickets WHERE id = 23; INSERT INTO mirror.tickets VALUES (24, 9);
-- session: 1
BEGIN; SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 2
UPDATE mirror.tickets SET v = v + 1 WHERE id IN (31, 531); UPDATE mirror.tickets SET id = id + 503 WHERE id = 32; DELETE FROM mirror.tickets WHERE id = 33; INSERT INTO mirror.tickets VALUES (34, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.tickets SET v = v + 1 WHERE id IN (41, 541); UPDATE mirror.tickets SET id = id + 503 WHERE id = 42; DELETE FROM mirror.tickets WHERE id = 43; INSERT INTO mirror.tickets VALUES (44, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 1
UPDATE mirror.tickets SET v = v + 1 WHERE id IN (51, 551); UPDATE mirror.tickets SET id = id + 503 WHERE id = 52; DELETE FROM mirror.tickets WHERE id = 53; INSERT INTO mirror.tickets VALUES (54, 9); COMMIT;
-- session: 0
DO SLEEP(4); UPDATE mirror.tickets SET v = v + 1 WHERE id IN (61, 561); UPDATE mirror.tickets SET id = id + 503 WHERE id = 62; DELETE FROM mirror.tickets WHERE id = 63; INSERT INTO mirror.tickets VALUES (64, 9);
-- session: 1
BEGIN; SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 2
UPDATE mirror.tickets SET v = v + 1 WHERE id IN (71, 571); UPDATE mirror.tickets SET id = id + 503 WHERE id = 72; DELETE FROM mirror.tickets WHERE id = 73; INSERT INTO mirror.tickets VALUES (74, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.tickets SET v = v + 1 WHERE id IN (81, 581); UPDATE mirror.tickets SET id = id + 503 WHERE id = 82; DELETE FROM mirror.tickets WHERE id = 83; INSERT INTO mirror.tickets VALUES (84, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.tickets LIMIT 1;
-- session: 1
UPDATE mirror.tickets SET v = v + 1 WHERE id IN (91, 591); UPDATE mirror.tickets SET id = id + 503 WHERE id = 92; DELETE FROM mirror.tickets WHERE id = 93; INSERT INTO mirror.tickets VALUES (94, 9); COMMIT;
-- session: 2
COMMIT;
-- wait
-- session: 0
-- point: reorganized
-- session: 1
BEGIN;
SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 3
-- meanwhile: ALTER TABLE mirror.prices PARTITION BY HASH (id) PARTITIONS 2
-- session: 0
DO SLEEP(1); UPDATE mirror.prices SET v = v + 1 WHERE id IN (1, 501); UPDATE mirror.prices SET id = id + 503 WHERE id = 2; DELETE FROM mirror.prices WHERE id = 3; INSERT INTO mirror.prices VALUES (4, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 1
UPDATE mirror.prices SET v = v + 1 WHERE id IN (11, 511); UPDATE mirror.prices SET id = id + 503 WHERE id = 12; DELETE FROM mirror.prices WHERE id = 13; INSERT INTO mirror.prices VALUES (14, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.prices SET v = v + 1 WHERE id IN (21, 521); UPDATE mirror.prices SET id = id + 503 WHERE id = 22; DELETE FROM mirror.prices WHERE id = 23; INSERT INTO mirror.prices VALUES (24, 9);
-- session: 1
BEGIN; SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 2
UPDATE mirror.prices SET v = v + 1 WHERE id IN (31, 531); UPDATE mirror.prices SET id = id + 503 WHERE id = 32; DELETE FROM mirror.prices WHERE id = 33; INSERT INTO mirror.prices VALUES (34, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.prices SET v = v + 1 WHERE id IN (41, 541); UPDATE mirror.prices SET id = id + 503 WHERE id = 42; DELETE FROM mirror.prices WHERE id = 43; INSERT INTO mirror.prices VALUES (44, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 1
UPDATE mirror.prices SET v = v + 1 WHERE id IN (51, 551); UPDATE mirror.prices SET id = id + 503 WHERE id = 52; DELETE FROM mirror.prices WHERE id = 53; INSERT INTO mirror.prices VALUES (54, 9); COMMIT;
-- session: 0
DO SLEEP(4); UPDATE mirror.prices SET v = v + 1 WHERE id IN (61, 561); UPDATE mirror.prices SET id = id + 503 WHERE id = 62; DELETE FROM mirror.prices WHERE id = 63; INSERT INTO mirror.prices VALUES (64, 9);
-- session: 1
BEGIN; SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 2
UPDATE mirror.prices SET v = v + 1 WHERE id IN (71, 571); UPDATE mirror.prices SET id = id + 503 WHERE id = 72; DELETE FROM mirror.prices WHERE id = 73; INSERT INTO mirror.prices VALUES (74, 9); COMMIT;
-- session: 0
DO SLEEP(1); UPDATE mirror.prices SET v = v + 1 WHERE id IN (81, 581); UPDATE mirror.prices SET id = id + 503 WHERE id = 82; DELETE FROM mirror.prices WHERE id = 83; INSERT INTO mirror.prices VALUES (84, 9);
-- session: 2
BEGIN; SELECT 1 FROM mirror.prices LIMIT 1;
-- session: 1
UPDATE mirror.prices SET v = v + 1 WHERE id IN (91, 591); UPDATE mirror.prices SET id = id + 503 WHERE id = 92; DELETE FROM mirror.prices WHERE id = 93; INSERT INTO mirror.prices VALUES (94, 9); COMMIT;
-- session: 2
COMMIT;
-- wait
-- session: 0
