CREATE EXTENSION hstore;
CREATE EXTENSION citext;
CREATE EXTENSION ltree;
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy', 'so, so');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN price AS numeric(8,2);
CREATE DOMAIN code AS varchar(4);
CREATE DOMAIN subcode AS code;
CREATE TABLE t (id int PRIMARY KEY, m mood, ms mood[], p pair, pr price, c subcode, h hstore, ci citext, l ltree);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, 'ok', '{sad,happy}', '(1,x)', 1.5, 'ab', 'size=>1, colour=>"r\"d", a=>NULL, weight=>""', 'Ab', 'a.b');
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
