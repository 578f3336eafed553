-- TypeORM's `synchronize` after a column's length changes. Written from the source, not recorded:
-- https://github.com/typeorm/typeorm/blob/009fd399a0ed98e3ed7c3a6937cf4073e09f548b/src/driver/mysql/MysqlQueryRunner.ts
-- TypeORM would write the new length; this file keeps the shop's. The column becomes the last one.
START TRANSACTION;
ALTER TABLE `customers` DROP COLUMN `city`;
ALTER TABLE `customers` ADD `city` varchar(20) NULL;
COMMIT;
