-- set message.key.columns=PREFIX.chosen:b
CREATE TABLE pair (a int, b varchar(9), v int, PRIMARY KEY (b, a));
CREATE TABLE keyless (a int, b varchar(9), v int);
CREATE TABLE uniq (a int NOT NULL, b varchar(9), v int, UNIQUE KEY (a));
CREATE TABLE chosen (a int PRIMARY KEY, b varchar(9), v int);
INSERT INTO pair VALUES (1, 'x', 0);
INSERT INTO keyless VALUES (1, 'x', 0);
INSERT INTO uniq VALUES (1, 'x', 0);
INSERT INTO chosen VALUES (1, 'x', 0);
-- wait
UPDATE pair p, keyless k, uniq u, chosen c SET p.v = 1, k.v = 1, u.v = 1, c.v = 1;
UPDATE pair p, keyless k, uniq u, chosen c SET p.a = 2, k.a = 2, u.a = 2, c.b = 'y';
DELETE pair, keyless, uniq, chosen FROM pair, keyless, uniq, chosen;
