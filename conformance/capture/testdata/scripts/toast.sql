-- set snapshot.mode=no_data
-- set column.mask.with.3.chars=public.t.hidden
CREATE EXTENSION hstore;
CREATE TABLE t (id int PRIMARY KEY, n int, t text NOT NULL, v varchar, hidden text, j jsonb, b bytea, h hstore,
  ts text[], i4 int[], i8 int8[], us uuid[], fs float8[], bs bool[], ds date[]);
DO $$ DECLARE c name; BEGIN
  FOR c IN SELECT attname FROM pg_attribute WHERE attrelid = 't'::regclass AND attlen < 0 LOOP
    EXECUTE format('ALTER TABLE t ALTER %I SET STORAGE EXTERNAL', c); END LOOP; END $$;
-- wait
INSERT INTO t SELECT 1, 0, x, x, x, to_jsonb(x), x::bytea, hstore('k', x), ARRAY[x], array_fill(1, '{600}'), array_fill(1, '{300}'),
  array_fill(md5('')::uuid, '{150}'), array_fill(1, '{300}'), array_fill(true, '{2100}'), array_fill('1970-01-02'::date, '{600}')
  FROM repeat('x', 2100) x;
UPDATE t SET n = 1;
-- wait
ALTER TABLE t REPLICA IDENTITY FULL;
UPDATE t SET n = 2;
DELETE FROM t;
