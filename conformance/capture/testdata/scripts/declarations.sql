-- set column.propagate.source.type=public.t.*
-- set datatype.propagate.source.type=.*\.varchar
-- set time.precision.mode=adaptive_time_microseconds
CREATE TYPE mood AS ENUM ('ok');
CREATE TABLE t (id serial PRIMARY KEY, i8 int8, b bool, f float8, n numeric(6,2), t text, v varchar(7), c char(2), u uuid,
  j jsonb, d date, t3 time(3), s timestamp, z timestamptz(0), i interval, bits bit(3), a int[], m mood, y bytea, cash money);
CREATE TABLE other (id int PRIMARY KEY, v varchar(3));
INSERT INTO t (t3) VALUES ('01:00');
-- wait
INSERT INTO t DEFAULT VALUES;
INSERT INTO other VALUES (1);
