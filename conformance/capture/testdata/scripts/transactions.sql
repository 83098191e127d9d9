-- set provide.transaction.metadata=true
-- set table.exclude.list=public.other
CREATE TABLE orders (id int PRIMARY KEY);
CREATE TABLE parts (id int PRIMARY KEY);
CREATE TABLE other (id int PRIMARY KEY);
INSERT INTO orders VALUES (0);
-- wait
BEGIN;
INSERT INTO orders VALUES (1), (2);
SAVEPOINT s;
INSERT INTO parts VALUES (9);
ROLLBACK TO s;
INSERT INTO parts VALUES (1);
UPDATE orders SET id = 3 WHERE id = 2;
DELETE FROM parts;
COMMIT;
INSERT INTO other VALUES (1);
BEGIN;
INSERT INTO orders VALUES (4);
PREPARE TRANSACTION 'first';
INSERT INTO orders VALUES (5);
COMMIT PREPARED 'first';
