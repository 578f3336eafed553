-- source: https://github.com/pingcap/tidb/issues/28908
-- symptom: TiDB escapes some strings of a definition and not others, so its text made another table
-- expect: the tables have the members, defaults and expressions of the source
CREATE DATABASE backslashes;
USE backslashes;
CREATE TABLE owner (id INT PRIMARY KEY, class ENUM('App\\Shop', 'App\\Team'));
CREATE TABLE folder (id INT PRIMARY KEY, path VARCHAR(20) DEFAULT 'D:\\temp' COMMENT 'such as D:\\new');
INSERT INTO owner VALUES (1, 1), (2, 2);
INSERT INTO folder (id) VALUES (1);
CREATE TABLE link (path VARCHAR(20) PRIMARY KEY, url VARCHAR(20) AS (REPLACE(path, '\\', '/')) STORED);
INSERT INTO link (path) VALUES ('a\\b');
CREATE TABLE mixed (id INT PRIMARY KEY, ending ENUM('dir\\', 'file') DEFAULT 'dir\\', note VARCHAR(9) DEFAULT 'it\'s');
INSERT INTO mixed (id) VALUES (1);
-- check: SELECT DEFAULT(path) = 'D:\\temp' FROM backslashes.folder
