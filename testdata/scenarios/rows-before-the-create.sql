-- symptom: TiDB accepts rows one step before it ends a CREATE TABLE with a foreign key, and every reader stopped at them
-- needs: 6.6
CREATE DATABASE early;
USE early;
CREATE TABLE parent (id INT PRIMARY KEY);
INSERT INTO parent VALUES (1);
-- repeat: INSERT INTO early.keyless VALUES (1)
CREATE TABLE keyless (p INT, FOREIGN KEY (p) REFERENCES parent (id));
-- wait
-- point: one_child
-- repeat: INSERT INTO early.counted (p) VALUES (1)
CREATE TABLE counted (id INT PRIMARY KEY AUTO_INCREMENT, p INT, FOREIGN KEY (p) REFERENCES parent (id));
-- wait
