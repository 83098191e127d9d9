-- set snapshot.mode=no_data
-- set transforms=u
-- set transforms.u.type=io.debezium.transforms.ExtractNewRecordState
-- set transforms.u.replace.null.with.default=true
-- set transforms.u.delete.tombstone.handling.mode=rewrite
-- set transforms.u.add.fields=op,table,file,source.ts_ms:at
-- set transforms.u.add.headers=db,op
CREATE TABLE t (id int PRIMARY KEY, v varchar(9) DEFAULT 'd', n decimal(5,2) NOT NULL);
-- wait
INSERT INTO t VALUES (1, 'a', 1.5), (2, NULL, 0);
UPDATE t SET v = 'b' WHERE id = 1;
UPDATE t SET id = 3 WHERE id = 2;
DELETE FROM t WHERE id = 1;
