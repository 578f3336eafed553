-- Rails' `db:schema:load` with `force: :cascade`. Written from the source, not recorded:
-- https://github.com/rails/rails/blob/00b7bbfff40afc64e74af82349b62aa7d90f5db5/activerecord/lib/active_record/connection_adapters/abstract/schema_creation.rb
-- The task itself does not send the two SETs. They are a user's `disable_referential_integrity`
-- around it, without which the first DROP fails. Columns and indexes keep the shop's order.
-- The connection's setup and Rails' own tables are left out.
SET FOREIGN_KEY_CHECKS = 0;
DROP TABLE IF EXISTS `customers` CASCADE;
CREATE TABLE `customers` (
    `token` int NOT NULL PRIMARY KEY,
    `mail` varchar(30),
    `balance` int NOT NULL,
    `city` varchar(20),
    `prefs` json,
    UNIQUE INDEX `by_mail` (`mail`)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `items` CASCADE;
CREATE TABLE `items` (
    `token` int NOT NULL PRIMARY KEY,
    `order_id` int,
    INDEX `of_order` (`order_id`)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `log` CASCADE;
CREATE TABLE `log` (
    `token` int,
    `what` varchar(9)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `orders` CASCADE;
CREATE TABLE `orders` (
    `id` int NOT NULL AUTO_INCREMENT PRIMARY KEY,
    `token` int,
    `customer` int,
    `note` text,
    INDEX `token` (`token`),
    INDEX `of_customer` (`customer`)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `products` CASCADE;
CREATE TABLE `products` (
    `token` int NOT NULL PRIMARY KEY,
    `price` decimal(12,2),
    `stock` int,
    `added` datetime,
    INDEX `by_stock` (`stock`)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `reviews` CASCADE;
CREATE TABLE `reviews` (
    `id` int NOT NULL AUTO_INCREMENT PRIMARY KEY,
    `token` int,
    `stars` int
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
DROP TABLE IF EXISTS `sessions` CASCADE;
CREATE TABLE `sessions` (
    `token` int NOT NULL PRIMARY KEY,
    `innocent` int
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
ALTER TABLE `items` ADD CONSTRAINT `of_order`
FOREIGN KEY (`order_id`)
  REFERENCES `orders` (`id`)
 ON DELETE CASCADE;
ALTER TABLE `orders` ADD CONSTRAINT `of_customer`
FOREIGN KEY (`customer`)
  REFERENCES `customers` (`token`)
 ON DELETE CASCADE;
SET FOREIGN_KEY_CHECKS = 1;
