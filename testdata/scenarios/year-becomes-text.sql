-- symptom: TiDB turns the YEAR 0000 into the text '0', and MySQL into '0000'
CREATE DATABASE years;
USE years;
CREATE TABLE car (id INT PRIMARY KEY, built YEAR);
INSERT INTO car VALUES (1, 0), (2, 1999);
ALTER TABLE car MODIFY built VARCHAR(64);
CREATE TABLE sighting (built YEAR);
INSERT INTO sighting VALUES (0), (1999);
ALTER TABLE sighting MODIFY built VARCHAR(64);
DELETE FROM sighting WHERE built <> '1999';
