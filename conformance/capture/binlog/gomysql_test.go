package binlog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// opinion is what go-mysql reads in a file.
type opinion struct {
	gtids []string
	table *replication.TableMapEvent
	rows  [][]any
}

func (o *opinion) add(e *replication.BinlogEvent) error {
	switch e := e.Event.(type) {
	case *replication.RowsEvent:
		o.table, o.rows = e.Table, append(o.rows, e.Rows...)
	case interface{ GTIDNext() (mysql.GTIDSet, error) }:
		next, err := e.GTIDNext()
		o.gtids = append(o.gtids, fmt.Sprint(next))
		return err
	}
	return nil
}

// testBesideGoMySQL compares GTIDs, the table map, and the values that both readers give in the same form.
func (r rig) testBesideGoMySQL() {
	const rows = 50
	// go-mysql lacks compressed columns, and does not count a VECTOR among the columns that have a collation.
	unknown := func(c column) bool {
		return strings.Contains(c.declared, "COMPRESSED") || strings.Contains(c.declared, "VECTOR")
	}
	r.fill(slices.DeleteFunc(r.columns(), unknown), rows)
	var theirs opinion
	parser := replication.NewBinlogParser()
	parser.SetFlavor(r.choose(mysql.MySQLFlavor, mysql.MariaDBFlavor))
	parser.SetTimestampStringLocation(time.UTC)
	r.must(parser.ParseFile(r.firstPath(), 0, theirs.add))
	log := r.read()
	inserts := log.of("Insert")
	if !slices.EqualFunc(log.of("Begin"), theirs.gtids, func(e event, gtid string) bool { return e.GTID == gtid }) ||
		len(inserts) != rows || len(theirs.rows) != rows {
		r.Fatalf("%d rows in %+v; go-mysql has %d in %s", len(inserts), log.of("Begin"), len(theirs.rows), theirs.gtids)
	}
	m, ours := theirs.table, inserts[0].Table
	if fmt.Sprint(ours.Key) != fmt.Sprint(m.PrimaryKey) {
		r.Errorf("the key is %v; go-mysql has %v", ours.Key, m.PrimaryKey)
	}
	for i, c := range ours.Columns {
		want := c
		want.Name, want.Unsigned, want.Geometry = string(m.ColumnName[i]), m.UnsignedMap()[i], m.GeometryTypeMap()[i]
		want.Collation = m.CollationMap()[i] + m.EnumSetCollationMap()[i]
		_, want.Nullable = m.Nullable(i)
		if c != want {
			r.Errorf("%+v; go-mysql has %+v", c, want)
		}
		for row, e := range inserts {
			if !agree(c.Name, e.After[i], theirs.rows[row][i]) {
				r.Errorf("%s is %q; go-mysql has %#v", c.Name, e.After[i], theirs.rows[row][i])
				break
			}
		}
	}
}

func agree(declared string, ours []byte, theirs any) bool {
	if ours == nil || theirs == nil {
		return ours == nil && theirs == nil
	}
	text := fmt.Sprint(theirs)
	switch v := theirs.(type) {
	case []byte:
		text = string(v)
	case float32:
		text = fmt.Sprint(float64(v))
	}
	switch declared[:strings.IndexAny(declared+" ", "( ")] {
	case "ENUM", "SET", "JSON": // go-mysql gives numbers, and JSON in a form of its own
		return true
	case "BIT":
		text = fmt.Sprint(uint64(theirs.(int64)))
	case "BINARY", "UUID", "INET4", "INET6", "TIME": // it leaves trailing zeros out
		rest, found := strings.CutPrefix(string(ours), text)
		return found && strings.Trim(rest, "\x00.0") == ""
	}
	return string(ours) == text
}
