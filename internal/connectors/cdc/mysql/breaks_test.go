package mysql

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
)

func TestAModifyThatKeepsAllValuesIsNoBreak(t *testing.T) {
	for _, c := range []struct {
		former, modified string
		breaks           bool
	}{
		{"decimal(10,2)", "DECIMAL(10, 2) NOT NULL COMMENT 'price'", false},
		{"decimal(10,2)", "numeric(14,2)", false},
		{"decimal(10,2)", "decimal(14,1)", true},
		{"decimal(10,2)", "decimal", true},
		{"double", "decimal(10,2)", true},
		{"datetime", "datetime NULL", false},
		{"datetime(6)", "datetime(6) NOT NULL DEFAULT NOW(6)", false},
		{"datetime(6)", "datetime DEFAULT (NOW(6))", true},
		{"datetime", "timestamp", true},
		{"binary(16)", "binary(16) COMMENT 'uuid'", false},
		{"binary(16)", "binary(32)", true},
		{"double", "double(5,2)", true},
		{"tinyint", "boolean NOT NULL", false},
		{"date", "date NULL", false},
	} {
		for _, column := range []string{"id", "v"} {
			b, r := benchOf("ALTER TABLE t MODIFY "+column+" "+c.modified), shop("t")[0]
			b.feedOf(r).table = shopTable(b.format, "id "+c.former, "v "+c.former)
			e := &b.source.events[len(b.source.events)-1]
			st := b.parse(e)
			if got := b.alteration(e, st, r); (got.Kinds != 0) != c.breaks {
				t.Errorf("%+v: the break of %s is %+v", c, column, got)
			}
			sure(0, b.checkKeyTypes(st, r))
			if removes := len(b.Divergences) > 0; removes != (c.breaks && column == "id") {
				t.Errorf("%+v: the divergences of %s are %v", c, column, b.Divergences)
			}
		}
	}
}

func TestTheSwapOfAnOnlineMigrationHasTheBreakOfItsAlter(t *testing.T) {
	const create, alter = "CREATE TABLE _t_gho LIKE t | ", "ALTER TABLE _t_gho "
	for script, want := range map[string]string{
		create + alter + "ADD INDEX (v), ADD w int | " + alter + "AUTO_INCREMENT=7": "",
		create + alter + "MODIFY v bigint":                                          "",
		create + alter + "ADD w int NOT NULL":                                       "changed w",
		create + alter + "DROP v | " + alter + "ADD v int":                          "changed v",
		create + alter + "CHANGE v w int":                                           "changed v w",
		create + alter + "DROP PRIMARY KEY, ADD PRIMARY KEY (v)":                    "changed",
		create + alter + "DROP PARTITION p":                                         "changed",
		alter + "ADD INDEX (v)":                                                     "changed", // the session has begun later
	} {
		b := benchOf(script)
		sure(0, b.readAll())
		found := b.swap(&binlog.Event{}, shop("_t_gho")[0], shop("t")[0])
		if got := strings.TrimSpace(found.Kinds.String() + " " + strings.Join(found.Columns, " ")); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestAKeyThatGainsAutoIncrementIsABreak(t *testing.T) {
	for _, c := range []struct {
		clause             string
		unnumbered, breaks bool
	}{
		{"MODIFY id int AUTO_INCREMENT", true, true},
		{"CHANGE id number bigint NOT NULL AUTO_INCREMENT COMMENT 'a, b', ADD w int", true, true},
		{"MODIFY id bigint AUTO_INCREMENT", false, false},
		{"MODIFY id bigint, AUTO_INCREMENT=7", true, false},
		{"MODIFY v int AUTO_INCREMENT", true, false},
	} {
		b, r := benchOf("ALTER TABLE t "+c.clause), shop("t")[0]
		known := shopTable(b.format, "id int", "v int").definition
		known.columns[0].Unnumbered, known.columns[1].Unnumbered = c.unnumbered, true
		b.noteUnnumbered(&known)
		b.checkRenumbering(b.parse(&b.source.events[len(b.source.events)-1]), r)
		if breaks := len(b.Divergences) > 0; breaks != c.breaks {
			t.Errorf("%+v: the divergences are %v", c, b.Divergences)
		}
	}
}
