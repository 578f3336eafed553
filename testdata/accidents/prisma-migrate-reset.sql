-- Prisma's `migrate reset`. Written from the source, not recorded:
-- https://github.com/prisma/prisma-engines/blob/0101a7afcef40dbef7c3e7ba9d4685b359d17eeb/schema-engine/connectors/sql-schema-connector/src/flavour/mysql.rs
-- The migration is adapted to the shop: Prisma generates utf8mb4_unicode_ci and an ON UPDATE
-- clause. The advisory lock and the table `_prisma_migrations` are left out.
DROP DATABASE `shop`;
CREATE DATABASE `shop`;
USE `shop`;
CREATE TABLE `customers` (
    `token` INTEGER NOT NULL,
    `mail` VARCHAR(30) NULL,
    `balance` INTEGER NOT NULL,
    `city` VARCHAR(20) NULL,
    `prefs` JSON NULL,
    UNIQUE INDEX `by_mail`(`mail`),
    PRIMARY KEY (`token`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `products` (
    `token` INTEGER NOT NULL,
    `price` DECIMAL(12, 2) NULL,
    `stock` INTEGER NULL,
    `added` DATETIME(0) NULL,
    INDEX `by_stock`(`stock`),
    PRIMARY KEY (`token`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `orders` (
    `id` INTEGER NOT NULL AUTO_INCREMENT,
    `token` INTEGER NULL,
    `customer` INTEGER NULL,
    `note` TEXT NULL,
    INDEX `token`(`token`),
    PRIMARY KEY (`id`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `items` (
    `token` INTEGER NOT NULL,
    `order_id` INTEGER NULL,
    PRIMARY KEY (`token`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `reviews` (
    `id` INTEGER NOT NULL AUTO_INCREMENT,
    `token` INTEGER NULL,
    `stars` INTEGER NULL,
    PRIMARY KEY (`id`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `log` (
    `token` INTEGER NULL,
    `what` VARCHAR(9) NULL
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
CREATE TABLE `sessions` (
    `token` INTEGER NOT NULL,
    `innocent` INTEGER NULL,
    PRIMARY KEY (`token`)
) DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
ALTER TABLE `orders` ADD CONSTRAINT `of_customer` FOREIGN KEY (`customer`)
    REFERENCES `customers`(`token`) ON DELETE CASCADE;
ALTER TABLE `items` ADD CONSTRAINT `of_order` FOREIGN KEY (`order_id`)
    REFERENCES `orders`(`id`) ON DELETE CASCADE;
