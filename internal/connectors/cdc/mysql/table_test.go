package mysql

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
)

// definitionOf reads columns such as "id int".
func definitionOf(key []int, columns ...string) *definition {
	d := &definition{relation: relation{"db", "t"}, key: key, descending: make([]bool, len(key)), mariaDB: true}
	for _, column := range columns {
		words := append(strings.Fields(column), "")
		d.columns = append(d.columns, mytypes.Declaration{Name: words[0], Type: words[1], Charset: words[2]}.Attribute())
	}
	return d
}

func formatWith(t *testing.T, pairs ...string) (*format, *strings.Builder) {
	log := new(strings.Builder)
	f, err := newFormat(connect.Config{}.With("topic.prefix", "p").With(pairs...), slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return f, log
}

func TestTheCatalogCompletesOnlyColumnsThatAgree(t *testing.T) {
	logged := &binlog.Table{Database: "db", Name: "t", Columns: []binlog.Column{
		{Name: "a", Type: binlog.Char, Length: 4, Collation: binlog.Binary}, {Name: "DB_ROW_HASH_1", Type: binlog.BigInt},
	}}
	for _, c := range []struct {
		known *definition
		want  string
		warns bool
	}{
		{definitionOf(nil, "added int", "a inet4"), `{"a":"1.2.3.4"}`, false},
		{definitionOf(nil, "a binary(4)", "DB_ROW_HASH_1 bigint"), `{"a":"AQIDBA==","DB_ROW_HASH_1":5}`, false},
		{definitionOf(nil, "a inet6"), `{"a":"AQIDBA=="}`, true},
		{definitionOf(nil, "b inet4"), `{"a":"1.2.3.4"}`, true},
		{definitionOf(nil, "b int", "c inet4"), `{"a":"AQIDBA=="}`, true},
		{nil, `{"a":"AQIDBA=="}`, false},
	} {
		f, log := formatWith(t)
		table, err := f.logged(logged, c.known)
		if err != nil {
			t.Fatal(err)
		}
		row, err := table.decode(cellsOf(nil, [][]byte{{1, 2, 3, 4}, []byte("5")}))
		value := table.writer.Create(nil, row, f.source(table.relation, "", sourceInfo{}), time.Time{})[0].Value
		after, _ := value.Field("after")
		err = errors.Join(err, value.Schema.Check(value.Value))
		if have := string(after.AppendJSON(nil)); have != c.want || err != nil || log.Len() > 0 != c.warns {
			t.Errorf("have %s, want %s; %v; %s", have, c.want, err, log)
		}
	}
}

func TestTablesThatCannotBeCaptured(t *testing.T) {
	versioned := definitionOf(nil, "a int")
	versioned.versioned = true
	f, _ := formatWith(t, "column.exclude.list", "db.t.out")
	for want, d := range map[string]*definition{
		"db.t is system-versioned": versioned, "db.t, column a": definitionOf(nil, "a text swe7"),
		"db.t, column out": definitionOf([]int{0}, "out char(1) swe7"), "<nil>": definitionOf(nil, "a int", "out text swe7"),
	} {
		if _, err := f.table(d); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v lacks %s", err, want)
		}
	}
}

func TestRangesOfKeys(t *testing.T) {
	keyed := &table{definition: *definitionOf([]int{1, 0}, "s char(2) latin1", "e enum('z','a') ascii")}
	keyed.descending[1] = true
	have, err := keyed.inRange([]string{"1", "E9"}, []string{"2", ""}, "x -- y")
	want := " FROM db.t WHERE TRUE AND (e IN (2) OR e IN (1) AND s < _latin1 X'E9'\n)" +
		" AND (e IN (0, 1) OR e IN (2) AND s > _latin1 X'' OR e IN (2) AND s = _latin1 X''\n) AND (x -- y\n) ORDER BY t.e, t.s DESC"
	if strings.ReplaceAll(have, "`", "") != want || err != nil {
		t.Errorf("have %q, %v", have, err)
	}
	if _, err := keyed.inRange([]string{"1", "it's"}, nil, ""); err == nil {
		t.Error("an edited offset reaches the server")
	}
}

func TestTheOrderChangesWithTheKey(t *testing.T) {
	f, _ := formatWith(t)
	key := []int{0}
	falling, collated := definitionOf(key, "a int"), definitionOf(key, "a char(1) latin1")
	falling.descending[0], collated.columns[0].Collation = true, "latin1_bin"
	seen := map[string]bool{}
	for _, d := range []*definition{falling, collated, definitionOf(key, "a int"), definitionOf(key, "b int"),
		definitionOf(key, "a char(1) latin1"), definitionOf(key, "a enum('x','y')"), definitionOf(key, "a enum('y','x')")} {
		table, err := f.table(d)
		if err != nil || seen[table.order] {
			t.Fatalf("%+v: %v", table, err)
		}
		seen[table.order] = true
	}
}

func TestAKeyThatMariaDBSortsAndComparesDifferentlyIsNotChunked(t *testing.T) {
	primary := [][]string{{"t", "0", "PRIMARY", "1", "a", "A", "0", ""}}
	for _, x := range []struct {
		declared, collation string
		mariaDB, chunked    bool
	}{
		{"char(6)", "utf8mb4_nopad_bin", true, false},
		{"char(6)", "utf8mb4_0900_ai_ci", true, false},
		{"char(6)", "utf8mb4_0900_ai_ci", false, true},
		{"char(6)", "utf8mb4_bin", true, true},
		{"varchar(6)", "utf8mb4_nopad_bin", true, true},
	} {
		d := definitionOf(nil, "a "+x.declared+" utf8mb4")
		d.mariaDB, d.columns[0].Collation = x.mariaDB, x.collation
		d.takeKey([]int{0}, primary)
		if d.key == nil || d.chunked() != x.chunked {
			t.Errorf("%+v: got %+v", x, d)
		}
	}
}
