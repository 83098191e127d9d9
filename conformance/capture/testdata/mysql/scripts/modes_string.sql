-- set decimal.handling.mode=string
-- set binary.handling.mode=base64-url-safe
-- set bigint.unsigned.handling.mode=precise
CREATE TABLE t (id int PRIMARY KEY, n decimal(9,3), u bigint unsigned, b binary(3), l blob, d date, span time(6), a datetime(6),
  s timestamp(3) NULL, flag boolean);
INSERT INTO t VALUES (1, -1.5, 18446744073709551615, x'fbff', x'fbff', '2024-02-29', '01:02:03.456789', '2024-02-29 01:02:03.456789',
  '2024-02-29 01:02:03.4', true);
-- wait
UPDATE t SET id = id + 100;
