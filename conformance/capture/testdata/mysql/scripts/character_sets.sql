CREATE TABLE t (id int PRIMARY KEY, western varchar(9), central text CHARSET latin2, russian char(9) CHARSET cp1251,
  chinese varchar(9) CHARSET gbk, japanese varchar(9) CHARSET sjis, korean varchar(9) CHARSET euckr, three varchar(9) CHARSET utf8mb3,
  sixteen varchar(9) CHARSET utf16, plain varchar(9) CHARSET ascii) CHARSET latin1;
INSERT INTO t VALUES (1, 'é€', 'Łódź', 'Привет', '你好', 'かな', '한글', 'é€', 'é😀', 'abc');
-- wait
UPDATE t SET id = id + 100;
