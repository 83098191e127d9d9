-- set interval.handling.mode=numeric
CREATE TABLE t (id int PRIMARY KEY, d date, t time, t3 time(3), t0 time(0), tz timetz, s timestamp, s3 timestamp(3), s0 timestamp(0),
  z timestamptz, z3 timestamptz(3), z0 timestamptz(0), i interval);
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, '2024-02-29', '01:02:03.000456', '01:02:03.4', '01:02:03', '01:02:03.5+05:30', '2024-02-29 01:02:03.456789', '2024-02-29 01:02:03.4',
    '2024-02-29', '2024-02-29 01:02:03.45+02', '2024-02-29 01:00Z', '2024-02-29 01:00Z', '1 year 2 months 3 days 04:05:06.5'),
  (2, '1969-12-31', '24:00', '00:00', '23:59:59', '00:00Z', '1969-12-31 23:59:59.999999', '1969-12-31 23:59:59.999',
    '1900-01-01', '1900-01-01Z', '9999-12-31 23:59:59.999Z', NULL, '-1 month 2 days -100:00:00.25');
-- wait
UPDATE t SET id = id;
CALL delete_required('t');
INSERT INTO t (id, d, s, s3, z) SELECT 2 + n, v::date, v::timestamp, v::timestamp, v::timestamptz
  FROM unnest('{infinity, -infinity, 0001-01-01, 0044-03-15 BC, 12345-01-01}'::text[]) WITH ORDINALITY AS edges (v, n);
INSERT INTO t (id, tz) VALUES (9, '24:00Z');
