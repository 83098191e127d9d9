-- set message.prefix.exclude.list=quiet.*
-- set skipped.operations=u
CREATE TABLE a (id int PRIMARY KEY, v int);
CREATE TABLE b (id int PRIMARY KEY);
-- wait
INSERT INTO a VALUES (1);
SELECT pg_logical_emit_message(true, 'audit', 'inside');
SELECT pg_logical_emit_message(false, 'audit', 'outside');
SELECT pg_logical_emit_message(true, 'quiet', 'left out');
BEGIN;
INSERT INTO b VALUES (1);
UPDATE a SET v = 1;
UPDATE a SET id = 2;
COMMIT;
TRUNCATE a, b;
