-- source: https://github.com/pingcap/tiflow/issues/11368
-- symptom: a new column with the current time as default gives the old rows another time downstream than upstream
-- needs: 6.5
-- expect: the destination has the same rows as the source, to the microsecond; try a TiDB destination too, since it gets the DDL as text
-- source: https://github.com/pingcap/tiflow/issues/10931
DROP DATABASE IF EXISTS case02;
CREATE DATABASE case02;
USE case02;
SET time_zone = '+05:30';
CREATE TABLE parcel (id INT PRIMARY KEY, label VARCHAR(20));
CREATE TABLE scan (parcel_id INT, gate VARCHAR(8));
INSERT INTO parcel VALUES (1,'books'),(2,'tools'),(3,'seeds');
INSERT INTO scan VALUES (1,'A'),(2,'B'),(3,'C');
ALTER TABLE parcel ADD COLUMN seen_at DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6);
ALTER TABLE parcel ADD COLUMN touched_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6);
ALTER TABLE parcel ADD COLUMN due_at TIMESTAMP NULL DEFAULT '2031-03-04 05:06:07';
ALTER TABLE scan ADD COLUMN seen_at DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6), ADD COLUMN logged_at TIMESTAMP(6) NULL DEFAULT CURRENT_TIMESTAMP(6);
SET time_zone = '-08:00';
UPDATE parcel SET label = 'old books' WHERE id = 1;
DELETE FROM scan WHERE parcel_id = 2;
UPDATE scan SET gate = 'Z' WHERE parcel_id = 3;
INSERT INTO parcel (id, label) VALUES (4,'lamps');
SET time_zone = DEFAULT;
