-- symptom: the views of a database were missing downstream after FLASHBACK DATABASE
-- needs: 7.5
-- into: mysql
CREATE DATABASE league;
USE league;
CREATE TABLE goal (minute INT PRIMARY KEY, player INT);
CREATE VIEW scorer AS SELECT DISTINCT player FROM goal;
CREATE VIEW best AS SELECT MAX(player) AS player FROM scorer;
INSERT INTO goal VALUES (3, 1), (88, 3);
DROP DATABASE league;
FLASHBACK DATABASE league;
INSERT INTO league.goal VALUES (90, 4);
-- check: SELECT player = 4 FROM league.best
