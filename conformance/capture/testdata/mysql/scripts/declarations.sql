-- set column.propagate.source.type=PREFIX.t.*
CREATE TABLE t (id int PRIMARY KEY, u bigint unsigned, v varchar(20), n decimal(9,3), a datetime(3), body text, e enum('a', 'bc'));
INSERT INTO t (id) VALUES (1);
-- wait
UPDATE t SET id = id + 100;
