CREATE TABLE orders (id serial PRIMARY KEY, region text NOT NULL, amount numeric(10,2));
CREATE TABLE lines (item text, n int, o int, PRIMARY KEY (o, n));
CREATE TABLE no_rows (id int PRIMARY KEY);
CREATE TABLE single (id int PRIMARY KEY);
INSERT INTO orders (region, amount) VALUES ('eu', 12.5), ('us', NULL), ('eu', 0);
INSERT INTO lines VALUES ('a', 1, 1), ('b', 2, 1);
INSERT INTO single VALUES (1);
-- wait
INSERT INTO orders (region) VALUES ('asia');
UPDATE orders SET amount = 7 WHERE id = 2;
UPDATE orders SET id = 10 WHERE id = 1;
DELETE FROM orders WHERE id = 3;
UPDATE lines SET n = 3 WHERE n = 2;
COPY single FROM PROGRAM 'seq 2 5';
TRUNCATE lines;
