package mysql

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func TestWhichRulesFollowANumberIntoARenamedTable(t *testing.T) {
	for rule, want := range map[string]bool{"column.truncate.to.3.chars": true, "column.mask.with.3.chars": false, "column.exclude.list": false} {
		b := benchOf("BEGIN; COMMIT", rule+"=shop.t.v")
		b.source.log(2, "RENAME TABLE t TO u")
		sure(0, b.readAll())
		if got := publishesV(b, "u"); got != want {
			t.Errorf("with %s, the records have the value: %t", rule, got)
		}
	}
}

// publishesV reports whether the records of a table have the values of its integer column v.
func publishesV(b *bench, table string) bool {
	row := sure(capture.NewRow(sure(b.logged(mapOf(table), nil)).writer, nil,
		[]envelope.Cell{{Text: []byte("1")}, {Text: []byte("4711")}}, connect.Value{}))
	after, _ := row.Record.Value.Field("after")
	return strings.Contains(after.Text(), "4711")
}

func TestAMaskFollowsAColumnOfAnyType(t *testing.T) {
	const swap = "RENAME TABLE t TO o, n TO t"
	const modify, rename = "ALTER TABLE t MODIFY v bigint", "ALTER TABLE t RENAME COLUMN v TO w"
	for _, c := range []struct {
		before, script, after string
		published             bool
	}{
		{"v decimal(5,2)", modify, "v bigint", false},
		{"v varbinary(9)", rename, "w varbinary(9)", false},
		{"v varchar(9) utf8mb4", swap, "w text utf8mb4", false},
		{"v varchar(9) utf8mb4", swap, "w bigint", false},
		{"v varchar(9) utf8mb4", "DROP TABLE t | CREATE TABLE t (id int, w text)", "w text utf8mb4", false},
		{"v varchar(9) utf8mb4", rename + " | " + swap, "x text utf8mb4", false},
		{"v varchar(9) utf8mb4", "ALTER TABLE t DROP v, ADD w text", "w text utf8mb4", true},
		{"v int", swap, "w text utf8mb4", false},
		{"v year", rename, "w year", false},
		{"v varchar(9) utf8mb4", modify, "v bigint", false},
		{"v int", "ALTER TABLE t MODIFY v text | " + rename, "w text utf8mb4", false},
	} {
		b := benchOf("BEGIN; COMMIT", "column.mask.with.3.chars=shop.t.v")
		shopTable(b.format, "id int", c.before)
		b = newBench(b.config, b.source, b.offset())
		for i, sql := range strings.Split(c.script, " | ") {
			b.source.log(i+2, sql)
		}
		sure(0, b.readAll())
		b = newBench(b.config, b.source, b.offset())
		after, _ := readRow(b.format, shopTable(b.format, "id int", c.after), "1", "2020").Record.Value.Field("after")
		value := after.StructFields()[1]
		if got := value.Int() != 0 || len(value.Bytes()) > 0 || value.Str() == "2020"; got != c.published {
			t.Errorf("%+v: %s", c, after.Text())
		}
	}
}

func TestAProtectionFollowsItsColumn(t *testing.T) {
	const renamed = "ALTER TABLE t RENAME COLUMN ssn TO "
	for _, c := range []struct {
		script, table string
		hidden        bool // the column v of that table
	}{
		{renamed + "v", "t", true},
		{renamed + "v", "u", false},
		{renamed + "w | ALTER TABLE t CHANGE W v int", "t", true},
		{renamed + "v | RENAME TABLE t TO x | RENAME TABLE x TO u", "u", true},
		{"RENAME TABLE t TO u | ALTER TABLE u CHANGE ssn v int", "u", true},
		{"ALTER TABLE t RENAME TO u, CHANGE ssn v int", "u", true},
		{"ALTER TABLE _t_gho CHANGE ssn v int | RENAME TABLE t TO _t_del, _t_gho TO t", "t", true},
		{"ALTER TABLE _t_gho CHANGE ssn v int", "_t_gho", true},
		{"ALTER TABLE n CHANGE ssn w int | ALTER TABLE n CHANGE w v int | RENAME TABLE t TO o, n TO t", "t", true},
		{"ALTER TABLE t CHANGE w v int | " + renamed + "w", "t", false},
		{"ALTER TABLE t DROP ssn, ADD v int", "t", false},
	} {
		for _, rule := range []string{"column.exclude.list=shop.t.ssn", "column.mask.with.3.chars=shop.t.ssn",
			"transforms=r,m transforms.r.type=ExtractNewRecordState transforms.m.type=MaskField$Value transforms.m.fields=ssn"} {
			b := benchOf("BEGIN; COMMIT", strings.Fields(rule)...)
			for i, sql := range strings.Split(c.script, " | ") {
				b.source.log(i+2, sql)
				sure(0, b.readAll())
				b = newBench(b.config, b.source, b.offset())
			}
			if got := publishesV(b, c.table); got == c.hidden {
				t.Errorf("%s with %s: the records of %s have the value: %t", c.script, rule, c.table, got)
			}
		}
	}
}

func TestARenameThatOnlyTheBackupHasKeepsItsColumnHidden(t *testing.T) {
	b := benchOf("BEGIN; COMMIT", "column.exclude.list=shop.t.ssn")
	committed := b.offset()
	b.source.log(2, "ALTER TABLE t RENAME COLUMN ssn TO v")
	sure(0, b.readAll())
	restarted := newBench(b.config, b.source, committed)
	restarted.catchUp(b.hiddenState())
	if publishesV(restarted, "t") {
		t.Error("the records have the value")
	}
}

func TestAProtectionEndsWithItsRule(t *testing.T) {
	for rule, want := range map[string]int{"shop.t.ssn": 2, "shop.t.other": 0} {
		b := benchOf("BEGIN; COMMIT", "column.exclude.list="+rule)
		b.Renames = renames{{From: "shop.t.ssn", To: "shop.t.w"}, {From: "shop.t.w", To: "shop.t.v"}}
		b.forgetUnprotected()
		if len(b.Renames) != want {
			t.Errorf("with %s the renames are %v", rule, b.Renames)
		}
	}
}

// A script that waits for the end of a snapshot looks for the key "table" in the offset.
func TestProtectionsDoNotLookLikeASnapshot(t *testing.T) {
	text, err := json.Marshal(protections{Renames: renames{{From: "d.a", To: "d.b", Table: true}}, Layouts: capture.Layouts{{Table: "d.b"}}})
	if err != nil || strings.Contains(string(text), `"table":`) {
		t.Errorf("the offset has %s, %v", text, err)
	}
}
