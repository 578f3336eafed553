-- Django's `migrate` with a RemoveField of a ForeignKey.
-- Recorded from Django 4.2.30 with django-tidb 4.2.6 and PyMySQL 1.2.4: the connection that
-- makes the change, without its reads and Django's bookkeeping.
SET NAMES utf8mb4;
SET AUTOCOMMIT = 0;
SET AUTOCOMMIT = 1;
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
ALTER TABLE `items` DROP FOREIGN KEY `of_order`;
ALTER TABLE `items` DROP COLUMN `order_id`;
