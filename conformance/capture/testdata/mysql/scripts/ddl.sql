CREATE TABLE t (id int PRIMARY KEY, a int, b varchar(9));
INSERT INTO t VALUES (1, 1, 'x');
-- wait
ALTER TABLE t ADD c date FIRST, DROP a;
INSERT INTO t VALUES ('2024-02-29', 2, '7');
DELETE FROM t WHERE id = 1;
ALTER TABLE t CHANGE b n bigint NOT NULL AFTER c;
UPDATE t SET n = 8;
ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (n, id);
DELETE FROM t;
CREATE TABLE later (id int PRIMARY KEY) SELECT 1 AS id;
-- wait
DROP TABLE t;
CREATE TABLE t (name char(3) PRIMARY KEY, n int DEFAULT 4);
INSERT INTO t (name) VALUES ('new');
-- wait
TRUNCATE t;
drop table if exists later, t;
