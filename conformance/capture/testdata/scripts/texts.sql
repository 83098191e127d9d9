CREATE TABLE t (id int PRIMARY KEY, t text, v varchar(9), c char(4), q "char", n macaddr8, j json, jb jsonb, x xml, u uuid,
  ts tsvector, b bytea, b1 bit, b10 bit(10), vb varbit, ip inet, net cidr, mac macaddr, r int4range, tr tstzrange);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, E'é😀"\\\n\x01', 'v', 'c', 'q', '08:00:2b:01:02:03:04:05', '{"b":1,  "a":2}', '{"b":1,  "a":2}', '<a/>', 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11',
    'b:2 a:1', '\x00ff', '1', '1000000011', '101', '::1', '127.0.0.0/8', '08:00:2b:01:02:03', '[1,5]', '[2024-01-01 10:00+02,)'),
  (2, '', '', '', 'x', NULL, 'null', '[]', '', NULL, '', '', '0', '0000000001', '000', NULL, NULL, NULL, 'empty', NULL);
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
