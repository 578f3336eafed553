-- source: https://github.com/pingcap/tidb/issues/66753
-- symptom: a column generated from a TIMESTAMP depends on the time zone of the writing session, so whoever computes it again gets another value
-- needs: 6.5
-- expect: the destination has the same rows as the source including the stored columns, or a warning that names them
DROP DATABASE IF EXISTS case16;
CREATE DATABASE case16;
USE case16;
CREATE TABLE sale (id INT PRIMARY KEY, paid_at TIMESTAMP NOT NULL, cents INT NOT NULL, paid_on DATE AS (DATE(paid_at)) STORED, paid_hour INT AS (HOUR(paid_at)) STORED, KEY by_day (paid_on));
SET time_zone = '+09:00';
INSERT INTO sale (id, paid_at, cents) VALUES (1,'2026-05-02 01:15:00',100),(2,'2026-05-02 23:45:00',200);
SET time_zone = '-07:00';
INSERT INTO sale (id, paid_at, cents) VALUES (3,'2026-05-02 22:00:00',300);
SET time_zone = '+09:00';
CREATE TABLE checkin (guest INT NOT NULL, came_at TIMESTAMP NOT NULL, came_on DATE AS (DATE(came_at)) STORED, UNIQUE KEY once_a_day (guest, came_on));
INSERT INTO checkin (guest, came_at) VALUES (1,'2026-05-01 23:00:00');
INSERT INTO checkin (guest, came_at) VALUES (1,'2026-05-02 01:00:00');
INSERT INTO checkin (guest, came_at) VALUES (2,'2026-05-02 02:00:00');
DELETE FROM checkin WHERE guest = 2;
SET time_zone = DEFAULT;
