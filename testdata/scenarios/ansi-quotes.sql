-- source: https://github.com/pingcap/tiflow/issues/9876
-- symptom: DDL written with double-quoted names could not be parsed, and replication stopped
-- needs: 6.5
-- expect: the destination has the same rows as the source; full_name is a concatenation, and weight is a FLOAT
DROP DATABASE IF EXISTS case09;
CREATE DATABASE case09;
USE case09;
SET sql_mode = 'STRICT_TRANS_TABLES,ANSI_QUOTES,PIPES_AS_CONCAT,REAL_AS_FLOAT';
CREATE TABLE "crew list" ("id" INT PRIMARY KEY, "given" VARCHAR(12), "family" VARCHAR(12), "weight" REAL, "say ""hi"" twice" VARCHAR(12) DEFAULT 'it''s "ok"', "full_name" VARCHAR(30) AS ("given" || ' ' || "family") STORED);
INSERT INTO "crew list" ("id","given","family","weight") VALUES (1,'aa','bb',0.1),(2,'cc','dd',70.3);
ALTER TABLE "crew list" ADD COLUMN "rank" INT DEFAULT 3;
ALTER TABLE "crew list" ADD COLUMN "echo" VARCHAR(12) AS ("given") VIRTUAL;
CREATE INDEX "by family" ON "crew list" ("family");
RENAME TABLE "crew list" TO "crew";
CREATE VIEW "crew_names" AS SELECT "given" || '/' || "family" AS "both" FROM "crew";
UPDATE "crew" SET "family" = 'ee' WHERE "id" = 2;
CREATE TABLE "scratch" ("id" INT PRIMARY KEY);
INSERT INTO "scratch" VALUES (1);
TRUNCATE TABLE "scratch";
INSERT INTO "scratch" VALUES (2);
SET sql_mode = DEFAULT;
