-- Laravel's `migrate:fresh`. Written from the source, not recorded:
-- https://github.com/laravel/framework/blob/01367ffe35dded42e4e85be3532a6a541e65fe61/src/Illuminate/Database/Schema/MySqlBuilder.php
-- Primary keys are inside `create table`, as in later versions of MySqlGrammar.php.
-- The connection's setup and the table `migrations` are left out.
SET FOREIGN_KEY_CHECKS=0;
drop table `customers`,`items`,`log`,`orders`,`products`,`reviews`,`sessions`;
SET FOREIGN_KEY_CHECKS=1;
create table `customers` (
    `token` int not null,
    `mail` varchar(30) null,
    `balance` int not null,
    `city` varchar(20) null,
    `prefs` json null,
    primary key (`token`)
) default character set utf8mb4 collate 'utf8mb4_bin';
alter table `customers` add unique `by_mail`(`mail`);
create table `products` (
    `token` int not null,
    `price` decimal(12, 2) null,
    `stock` int null,
    `added` datetime null,
    primary key (`token`)
) default character set utf8mb4 collate 'utf8mb4_bin';
alter table `products` add index `by_stock`(`stock`);
create table `orders` (
    `id` int not null auto_increment primary key,
    `token` int null,
    `customer` int null,
    `note` text null
) default character set utf8mb4 collate 'utf8mb4_bin';
alter table `orders` add index `token`(`token`);
alter table `orders` add constraint `of_customer` foreign key (`customer`)
    references `customers` (`token`) on delete cascade;
create table `items` (
    `token` int not null,
    `order_id` int null,
    primary key (`token`)
) default character set utf8mb4 collate 'utf8mb4_bin';
alter table `items` add constraint `of_order` foreign key (`order_id`)
    references `orders` (`id`) on delete cascade;
create table `reviews` (
    `id` int not null auto_increment primary key,
    `token` int null,
    `stars` int null
) default character set utf8mb4 collate 'utf8mb4_bin';
create table `log` (
    `token` int null,
    `what` varchar(9) null
) default character set utf8mb4 collate 'utf8mb4_bin';
create table `sessions` (
    `token` int not null,
    `innocent` int null,
    primary key (`token`)
) default character set utf8mb4 collate 'utf8mb4_bin';
