package query_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestATableFollowsDDL(t *testing.T) {
	row := func(field, kind string, id, n int) string {
		return fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"field":%q,"type":%q}]},"payload":{%[1]q:%[3]d}}={"n":%d}`, field, kind, id, n)
	}
	m, first := start(t), row("id", "int32", 1, 1)
	for topic, c := range map[string]struct {
		later     []string
		sum, note string
	}{
		"widened":   {[]string{row("id", "int64", 1, 10), row("id", "int64", 2, 20)}, "[[30]]", ""},
		"renamed":   {[]string{row("k", "int32", 1, 10)}, "[[11]]", "different fields"},
		"truncated": {[]string{`{"op":"t","source":{"connector":"mysql"}}`, row("id", "int32", 2, 20)}, "[[20]]", "was truncated"},
		"keyless":   {[]string{`{"op":"t"}`}, "[[1]]", "without a key"},
	} {
		m.write(topic, append([]string{first}, c.later...)...)
		notes := strings.Join(m.is("select sum(n) from table("+topic+")", c.sum, "").Notes, " ")
		if !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("%s has the notes %q", topic, notes)
		}
	}
}
