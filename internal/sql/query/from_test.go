package query_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnnest(t *testing.T) {
	m := start(t)
	m.write("t", `{"id":1,"items":[{"sku":"a","n":2},{"sku":"b","n":1}],"tags":["x"]}`,
		`{"id":2,"items":[{"sku":"a","n":5}],"tags":[]}`, `{"id":3}`)
	m.answers(
		noted{"select item.sku, sum(item.n) from t, unnest(items) as item group by 1 order by 1", "[[a 7] [b 1]]", ""},
		noted{"select id, tags from t left join unnest(tags) tags on true", "[[1 x] [2 ] [3 ]]", ""},
		noted{"select * from (select id, tags from t) s, unnest(tags) tag", `[[1 ["x"] x]]`, ""},
		noted{"select item.skuu from t, unnest(items) item limit 1", "[[]]", "item.skuu: none of the rows"},
		noted{"select count(*) from t, unnest(itemz) item", "[[0]]", `has a field "itemz"`},
	)
	m.refuses("select 1 from t, unnest(id) n", "column 25: id: numeric is not an array")
	m.refuses("select unnest(items) from t", "unnest stands in from")
	m.refuses("select 1 from t, unnest(items) t", "the name t twice")
}

func TestUnnestEndsWithTheQuery(t *testing.T) {
	m := start(t)
	m.write("t", `{"a":[`+strings.Repeat("1,", 4000)+`1]}`)
	const endless = "select count(*) from t, unnest(a) w, unnest(a) x, unnest(a) y, unnest(a) z"
	if a, err := m.interrupted(endless); err != nil || len(a.Incomplete) != 1 {
		t.Errorf("%+v, %v", a, err)
	}
	m.Budget.Memory = 64 << 10
	m.is(endless, "*", "The budget of memory ran out")
}

func TestASelectInFrom(t *testing.T) {
	m := start(t)
	m.numbers("t", 5000)
	if a := m.is("select * from (select n from t) limit 2", "[[0] [2]]", ""); a.Read != 2 {
		t.Error(a.Summary())
	}
	m.answers(
		noted{"with s as (select nn from t) select count(nn) from s", "[[0]]", `has a field "nn"`},
		noted{"explain select count(*) from (select n from t where rowoffset < 5) s",
			"[[Read 10 of 5,000 records in 2 of 2 partitions of t.] [These are the rows of s.]]", ""},
	)
	const twice = " from (select n, -n as n from t where n = 1) s"
	m.answers(noted{"select n" + twice, "[[1]]", `several columns called "n"`}, noted{"select *" + twice, "[[1 -1]]", ""})
	m.refuses("select key from (select n from t) s", "s has no column key; it has n")
	m.refuses("select 1 / n from (select n from t) s", "offset 0 of partition 0 of t: 1 / n: division by zero")

	// The limit of rows is that of the answer. The memory is that of all selects together.
	m.Rows = 10
	m.is("select count(*) from (select n from t order by n) s", "[[5000]]", "")
	m.Budget.Memory = 128 << 10
	m.is("select count(*) from (select n from t group by n) s", "*", "The budget of memory ran out")
	m.is("select count(distinct n) from (select n from t) s", "*", "The budget of memory ran out")
	m.is("select t.n from t full join (select n from t order by n) s using (n) where s.n is null", "[]", "The budget of memory ran out")
	m.is("select count(*) from (select n from t) s", "[[5000]]", "")

	m.write("wide", `{"a":"`+strings.Repeat("a", 10_000)+`"}`)
	m.is("select 1 from (select upper(a) a from wide)", "[[1]]", "")
	m.is("select 1"+strings.Repeat(" from (select a", 8)+" from wide"+strings.Repeat(")", 8), "[]", "The budget of memory ran out")

	m.Follow = true
	m.refuses("select * from (select n from t) s", "can follow")
}

func TestDescribe(t *testing.T) {
	m := start(t)
	m.write("t", `a={"id":1,"key":"x","at":"2026-01-01","a b":null,"items":[{"sku":"a"},{"sku":"b"}]}`, `{"id":"2"}`)
	rows := m.is("describe t", "*", "").Rows
	want := `[[key string 1 a] [id number or string 2 1] [value.key string 1 x] [at time 1 2026-01-01] ["a b" null 0 ] [items array 1 ] ` +
		`[items[0] object 1 ] [items[0].sku string 1 a] [rowtime time 2 `
	if got := fmt.Sprint(rows); !strings.HasPrefix(got, want) {
		t.Errorf("%s\nwant %s", got, want)
	}
	for _, row := range rows { // each can be typed back
		note := map[string]string{"key": "value.key"}[row[0].String()]
		m.answers(noted{fmt.Sprintf("select count(%s) from t", row[0]), fmt.Sprintf("[[%s]]", row[2]), note})
	}
}
