package query_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestAStatementNamesTheFormatOfKeys(t *testing.T) {
	m := start(t)
	m.write("ints", "0kiN=a", "\xff\xff\xff\xfe=b", "c") // the first key is 812345678
	m.write("wide", "\x3f\xf8\x00\x00\x00\x00\x00\x00=d")
	m.write("short", "\xff\xfe=e")
	m.write("float", "\x3e\x99\x99\x9a=f")
	m.answers(
		noted{"select key from ints limit 2", "[[0kiN] [-2]]", "write ints with (key_format = 'int32')"},
		noted{"select count(*) from ints", "[[3]]", ""},
		noted{"select max(key), count(key) from ints with (key_format = 'int32')", "[[812345678 2]]", ""},
		noted{"select i.value from table(ints) i WITH (KEY_FORMAT='INT32') where key = 812345678", "[[a]]", "without a key"},
		noted{"select key from ints with (key_format = 'bytes') limit 1", `[[\x306b694e]]`, ""},
		noted{"select octet_length(key) from wide with (key_format = 'text')", "[[8]]", ""},
		noted{"select key from wide with (key_format = 'int64')", "[[4609434218613702656]]", ""},
		noted{"select key from wide with (key_format = 'float64')", "[[1.5]]", ""},
		noted{"select key from float with (key_format = 'float32')", "[[0.3]]", ""},
		noted{"select i.value from ints with (key_format = 'int32') i join short with (key_format = 'int16') using (key)", "[[b]]", ""},
	)
	m.is("select key from wide with (key_format = 'int32')", "[]", "its key has 8 bytes, so it is no int32")
	m.refuses("select key from ints with (key_format = 'long')", "key_format is one of [text bytes int16")
	m.refuses("select key from (select key from ints) with (key_format = 'text')", "follows a topic")

	masked := m.onRecord(func(r *record.Record) { r.Key = []byte("[hidden]") })
	masked.is("select key from wide with (key_format = 'int64')", "[[[hidden]]]", "")
}
