-- symptom: TiDB saves this default with more bytes than the column has, and MySQL refused it
CREATE DATABASE bytes;
CREATE TABLE bytes.t (id INT PRIMARY KEY);
INSERT INTO bytes.t VALUES (1);
ALTER TABLE bytes.t ADD COLUMN b BINARY(4) NOT NULL DEFAULT x'ff00';
INSERT INTO bytes.t VALUES (2, 'b');
