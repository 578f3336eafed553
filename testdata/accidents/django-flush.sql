-- Django's `flush`.
-- Recorded from Django 4.2.30 with django-tidb 4.2.6 and PyMySQL 1.2.4: the connection that
-- makes the change, without its reads and Django's bookkeeping.
SET NAMES utf8mb4;
SET AUTOCOMMIT = 0;
SET AUTOCOMMIT = 1;
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET AUTOCOMMIT = 0;
SET FOREIGN_KEY_CHECKS = 0;
TRUNCATE `orders`;
TRUNCATE `customers`;
TRUNCATE `log`;
TRUNCATE `items`;
TRUNCATE `sessions`;
TRUNCATE `reviews`;
TRUNCATE `products`;
SET FOREIGN_KEY_CHECKS = 1;
COMMIT;
SET AUTOCOMMIT = 1;
