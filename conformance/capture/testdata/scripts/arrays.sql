CREATE TABLE t (id int PRIMARY KEY, i int[], t text[], v varchar(5)[], b bool[], f float8[], n numeric(5,2)[], free numeric[],
  u uuid[], j jsonb[], y bytea[], d date[], c time[], s timestamp[], s3 timestamp(3)[], z timestamptz[], ip inet[]);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, '{1,NULL,-3}', ARRAY['a b', '', 'NULL', NULL, '"\,{}'], '{v}', '{t,f}', '{1.5}', '{1.5}', '{1.50}',
    '{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}', ARRAY['{"a": 1}'::jsonb], ARRAY['\x01'::bytea], '{2024-01-01}', '{01:02:03.5}',
    '{2024-01-01 01:02:03.456789}', '{2024-01-01}', '{2024-01-01 01:00+02}', '{127.0.0.1}');
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
INSERT INTO t (id, i, t) VALUES (2, '[0:1]={7,8}', '{}'), (3, '{{1,2},{3,4}}', NULL);
