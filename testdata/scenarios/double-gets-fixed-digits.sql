-- symptom: MySQL and MariaDB round 2.675 to 2.67 and TiDB to 2.68, and no table was in doubt
-- may-doubt: digits.price
CREATE DATABASE digits;
USE digits;
CREATE TABLE price (id INT PRIMARY KEY, v DOUBLE);
INSERT INTO price VALUES (1, 2.675), (2, 1.115), (3, 12.345);
ALTER TABLE price MODIFY v DOUBLE(10,2);
