-- set column.mask.with.4.chars=public.t.stars
-- set column.truncate.to.3.chars=public.t.cut.*
-- set column.mask.hash.SHA-256.with.salt.pepper=public.t.old
-- set column.mask.hash.v2.MD5.with.salt.a.b=public.t.new.*
CREATE TABLE t (id int PRIMARY KEY, stars text, number int, cut text, cut_short varchar(2), cut_bytes bytea,
  old text, new text, new_short varchar(8));
INSERT INTO t VALUES (0);
INSERT INTO t VALUES
  (1, 'secret', 5, 'éabcdef', 'ab', 'abcdef', 'é😀', 'é😀', 'x');
-- wait
UPDATE t SET id = id;
DELETE FROM t WHERE id = 0;
-- wait
ALTER TABLE t ALTER new SET NOT NULL;
DELETE FROM t;
