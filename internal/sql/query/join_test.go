package query_test

import (
	"fmt"
	"strings"
	"testing"
)

// The default budget is 256 MiB, so this is a fiftieth of a join of a million rows with a million.
func TestAJoinKeepsItsRowsCompactly(t *testing.T) {
	const rows = 20_000
	m := start(t)
	m.numbers("t", rows)
	m.Budget.Memory = 256 << 20 / (1_000_000 / rows)
	m.is("select count(*), sum(a.n), sum(b.n) from t a join t b on a.key = b.key", fmt.Sprintf("[[%d %d %[2]d]]", rows, rows*(rows-1)/2), "")
}

func TestAJoinAndATableKeepValuesOfEveryKindAndSize(t *testing.T) {
	m := start(t)
	values := []string{"0", "-0.0", "-1.50", "-123456789012345678901234567890.5", `""`, `"` + strings.Repeat("a", 9000) + `"`, "true", `{"a":[1]}`, "null"}
	var records []string
	for i, v := range values {
		records = append(records, fmt.Sprintf(`%d={"id":%[1]d,"v":%s}`, i, v))
	}
	m.write("t", records...)
	const columns = "select repeated, jsonb_typeof(v), v, key, d, extract(day from d) from "
	const inner = "(select id, v, key, interval '30 hours' * id as d, concat(v, v, v, v, v, v, v, v) as repeated from %s)"
	want := fmt.Sprint(m.is(columns+fmt.Sprintf(inner, "t")+" s order by id", "*", "").Rows)
	m.is(columns+fmt.Sprintf(inner, "table(t)")+" s order by id", want, "")
	for _, condition := range []string{"id = other", "id = other + 100"} {
		m.is(columns+"(select id as other from t) o right join "+fmt.Sprintf(inner, "t")+" s on "+condition+" order by id", want, "")
	}
}

// The manual says that a view reserves about 170 bytes for each row of a table.
func TestATableKeepsItsRowsCompactly(t *testing.T) {
	const rows = 5000
	m, reserved := start(t), int64(0)
	m.numbers("t", rows)
	m.Reserve = func(bytes int64) error {
		reserved = max(reserved, bytes)
		return nil
	}
	m.is("select count(key), count(n), count(rowoffset) from table(t)", "[[5000 5000 5000]]", "")
	if perRow := reserved / rows; perRow < 100 || perRow > 186 {
		t.Errorf("a row takes %d bytes", perRow)
	}
}
