package query_test

import "testing"

func TestFormsThatPeopleWrite(t *testing.T) {
	m := start(t)
	m.write("t", `{"n":1,"all":5,"values":6}`, `{"n":2,"all":7}`)
	for statement, want := range map[string]string{
		"select all + n from t":                                                                                 "[[1] [2]]",
		"select all * from (select n from t) s":                                                                 "[[1] [2]]",
		"select sum(all n), count(all - n), max(all), max((values)) from t":                                     "[[3 2 7 6]]",
		"select all, all = 5 from t limit 1":                                                                    "[[5 true]]",
		"values (1, 'a'), (2.5, null) order by 1 desc":                                                          "[[2.5 ] [1 a]]",
		"select b, column2 from (values (7, 'x')) v(b) where b / 2 = 3":                                         "[[7 x]]",
		"select n from t where n in (values (2), (3))":                                                          "[[2]]",
		"with w(a, b) as (select n, -n from t) select c, b from w as x(c)":                                      "[[1 -1] [2 -2]]",
		"select count(*) from ((t a cross join t b) join t c on c.n = a.n)":                                     "[[4]]",
		"select count(*) from t where rowtime > localtimestamp - interval '1 day' and localtime = current_time": "[[2]]",
		"select count(*)\rfrom t -- a comment\rwhere n = 1":                                                     "[[1]]",
		"explain select 1 from t a, t b where a.n = b.n and a.n = 1 or a.n = b.n and b.n = 2": "[[Read 2 of 2 records in 1 of 1 partitions of t.] " +
			"[Read 2 of 2 records in 1 of 1 partitions of t.] [Keep the rows of t in memory, and look up those of t.]]",
		"select a.n, b.n from t a, t b where a.n = b.n and a.n = 1 or a.n = 2 and b.n = 1": "[[1 1] [2 1]]",
	} {
		if got := m.outcome(statement); got != want {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
	m.refuses("values (1), (2, 3)", "column 13: the first row of values has 1 columns")
	m.refuses("select 1 from (select 1) s(a, b)", "s has 1 columns, and 2 names")
}
