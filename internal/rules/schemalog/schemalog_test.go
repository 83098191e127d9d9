package schemalog

import (
	"fmt"
	"testing"
)

func registered(subject string, id int, text string) Record {
	r := deleted(subject)
	r.Value = fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, text)
	return r
}

func deleted(subject string) Record {
	return Record{Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)}
}

func copied(r Record) Record {
	r.Copy = true
	return r
}

func by(leader string, r Record) Record {
	r.Leader = leader
	return r
}

func logOf(records []Record) *Log {
	l := New()
	for i := range records {
		records[i].Offset = int64(i)
		l.Add(records[i])
	}
	return l
}

func TestWhatIsCopied(t *testing.T) {
	a, b, otherA := registered("a", 1, "x"), registered("b", 2, "y"), registered("a", 1, "z")
	level := Record{Key: []byte(`{"keytype":"CONFIG","magic":0}`), Value: []byte("{}")}
	soft := Record{Key: []byte(`{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}`), Value: []byte("{}")}
	type log = []Record
	for name, c := range map[string]struct {
		source, target log
		want           string // for each record of the source, + if it is copied
	}{
		"an empty standby":                {log{level, a, b}, nil, "+++"},
		"a failback":                      {log{copied(a), b, level}, log{a}, "+++"},
		"one id for two schemas":          {log{a}, log{copied(otherA)}, "conflict"},
		"the same id in another context":  {log{a, registered(":.eu:a", 1, "z")}, log{a}, "++"},
		"both have added":                 {log{a}, log{b}, "conflict"},
		"a deletion and an addition":      {log{a, soft, deleted("a"), b}, log{a}, "-+++"},
		"the same after compaction":       {log{deleted("a"), b}, log{copied(a)}, "++"},
		"a conflict resolved by deletion": {log{otherA, soft, deleted("a"), copied(a)}, log{a}, "---+"},
		"a fenced leader":                 {log{by("2/new", a), by("1/old", b)}, nil, "+-"},
		"a standby's repair of copies":    {log{by("1/us", level), by("1/eu", copied(a)), by("1/us", deleted("a"))}, log{a}, "---"},
	} {
		source, target := logOf(c.source), logOf(c.target)
		got := ""
		for _, r := range c.source {
			got += map[bool]string{true: "+", false: "-"}[source.Admits(r, target)]
		}
		if source.Conflicts(target) {
			got = "conflict"
		}
		if got != c.want || source.Conflicts(target) != target.Conflicts(source) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func FuzzSchemaLog(f *testing.F) {
	r := registered(":.c:a", 1, "x")
	f.Add(r.Key, r.Value, "1/i")
	f.Fuzz(func(t *testing.T, key, value []byte, leader string) {
		l := logOf([]Record{{Key: key, Value: value, Leader: leader}})
		if l.Conflicts(l) || len(l.Missing(l)) > 0 {
			t.Error("a log differs from itself")
		}
	})
}
