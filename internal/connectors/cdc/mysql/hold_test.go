package mysql

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// holdOutcome reads a script with a restart after each transaction, and returns the jobs, the held tables and their findings.
// Only t is accounted for. The step LIST is a listing of the tables that follow the word, and DISMISS clears all findings.
func holdOutcome(script string, settings ...string) string {
	b := benchOf("BEGIN; COMMIT", append(settings, "schema.change.handling.mode=snapshot", "snapshot.mode=when_needed")...)
	b.adopt(listsOf(b.config), shop("t"))
	for i, step := range strings.Split(script, " | ") {
		b = newBench(b.config, b.source, b.offset())
		if tables, lists := strings.CutPrefix(step, "LIST"); lists {
			sure(0, b.observe(shop(tables), b.source.end))
			step = "BEGIN"
		} else if step == "DISMISS" {
			b.Divergences = nil
			continue
		}
		b.source.log(i+2, step)
		sure(0, b.readAll())
	}
	return b.holds()
}

func (b *bench) holds() string {
	var all []string
	for _, j := range append(b.Snapshot, b.Incremental...) {
		all = append(all, "copy "+j.Table.Name)
	}
	for _, r := range b.Held {
		all = append(all, "hold "+r.Name)
	}
	for _, d := range b.Divergences {
		if d.Cause == capture.HeldTable {
			all = append(all, "report "+d.Table.Name)
		}
	}
	return strings.Join(all, ", ")
}

// The table x is excluded, unless a case has other lists.
func TestWhichTablesAreHeld(t *testing.T) {
	const arrive, held = "RENAME TABLE x TO u", "hold u, report u"
	const detach, alterT = "ALTER TABLE x CONVERT PARTITION p TO TABLE u", " | ALTER TABLE t ADD w int NOT NULL"
	const exchange = "ALTER TABLE t EXCHANGE PARTITION p WITH TABLE "
	const include = "table.exclude.list= table.include.list="
	for _, c := range [][3]string{
		{arrive, held},
		{"ALTER TABLE x RENAME TO u, ADD w int NOT NULL", held},
		{arrive, held, include + "shop.[tu]"},
		{arrive, "copy u", include + `shop.t,shop\.u`},
		{"RENAME TABLE x TO _x_old, _x_new TO x", "hold _x_old, report _x_old"},
		{"RENAME TABLE t TO u", "copy u"},
		{"DROP TABLE t | RENAME TABLE x TO t", "copy t"},
		{"RENAME TABLE t TO u, x TO t", "copy u, copy t"},

		{arrive + " | DISMISS", "hold u"},
		{arrive + " | DISMISS | ALTER TABLE u ADD w int NOT NULL", held},
		{arrive + " | TRUNCATE u | LIST t u", held},
		{arrive + " | INCIDENT", "copy t, " + held},
		{arrive + " | RENAME TABLE u TO v", "hold v, report v"},
		{arrive + " | RENAME TABLE u TO x", "hold x"},
		{arrive + " | DROP TABLE t | RENAME TABLE u TO t", "hold t, report t"},
		{arrive + " | RENAME TABLE u TO _u_del, _u_gho TO u | DROP TABLE _u_del", held},
		{arrive + " | DROP TABLE u", ""},
		{arrive + " | DROP DATABASE shop", ""},
		{arrive + " | DROP TABLE u | " + arrive, held},
		{arrive + " | DROP TABLE u | CREATE TABLE u (id int) | ALTER TABLE u ADD w int NOT NULL", "copy u"},

		// Rows move between a partition and a table.
		{detach + " | LIST t u", held, include + "shop.[tu]"},
		{detach + " | LIST t u", "copy u", include + "shop.t,shop.u"},
		{"ALTER TABLE t CONVERT PARTITION p TO TABLE u | LIST t u", held, include + "shop.*"},
		{arrive + " | ALTER TABLE t CONVERT TABLE u TO PARTITION p VALUES IN (1)" + alterT, "hold t, report t"},
		{arrive + " | ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u" + alterT, "hold u, hold t, report u, report t"},
		{arrive + " | ALTER TABLE u EXCHANGE PARTITION p WITH TABLE t" + alterT, "hold u, hold t, report u, report t"},
		{arrive + " | ALTER TABLE u CONVERT PARTITION p TO TABLE x", "hold u, hold x, report u"},
		{exchange + "x" + alterT, "hold t, report t"},
		{"ALTER TABLE x EXCHANGE PARTITION p WITH TABLE t" + alterT, "hold t, report t"},
		{"ALTER TABLE t CONVERT TABLE x TO PARTITION p VALUES IN (1)" + alterT, "hold t, report t"},
		{exchange + "x" + alterT, "copy t", include + "shop.t"},
		{exchange + "u" + alterT, "copy t"},
		{exchange + "u" + alterT, "hold t, report t", "column.mask.with.1.chars=shop.u.v"},
		{exchange + "u" + alterT, "hold t, report t", include + "shop.t,shop.u column.exclude.list=shop.u.v"},
		{exchange + "u" + alterT, "hold t, report t", "column.include.list=shop.t.*,shop.u.id"},
		{exchange + "u" + alterT, "copy t, hold u, report u", "column.mask.with.1.chars=shop.t.v"},
		{exchange + "u" + alterT, "copy t", "column.mask.with.1.chars=shop.[tu].v"},
		{"ALTER TABLE u EXCHANGE PARTITION p WITH TABLE x | " + exchange + "x" + alterT, "hold x, hold t, report t",
			include + "shop.[tu] column.mask.with.1.chars=shop.u.v"},

		// The binlog does not say where u comes from.
		{"LIST t u", held},
		{"ALTER TABLE u ADD w int NOT NULL | LIST t u", held},
		{"INCIDENT", "copy t, " + held},
		{"LIST t u", "copy u", include + "shop.*"},
		{"LIST t u", held, include + "shop.* column.mask.with.1.chars=shop.t.v"},
		{"LIST t u", "copy u", include + "shop.t,shop.u column.mask.with.1.chars=shop.t.v"},
		{"CREATE TABLE IF NOT EXISTS u (id int) | LIST t u", "copy u"},
	} {
		if got := holdOutcome(c[0], strings.Fields(c[2])...); got != c[1] {
			t.Errorf("%s, with %q\n got: %s\nwant: %s", c[0], c[2], got, c[1])
		}
	}
}

func TestATableThatTheUserAddsToTheListsIsNotHeld(t *testing.T) {
	b := benchOf("BEGIN; COMMIT")
	b.adopt(lists{NotTables: "shop.x,shop.u"}, shop("t"))
	for range 2 { // the task restarts before the table has joined
		b = newBench(b.config, b.source, b.offset())
		b.adopt(listsOf(b.config), shop("t u v"))
		sure(0, b.observe(shop("t u v"), b.source.end))
	}
	sure(0, b.readAll())
	if got := b.holds(); got != "copy u, hold v, report v" || b.FormerLists != nil {
		t.Errorf("got %q, and the former lists %v", got, b.FormerLists)
	}
}

// 0.8.0 has captured t, and excluded x.
func TestAnOffsetOfTheLastReleaseHoldsOnlyAnUnknownTable(t *testing.T) {
	offset := sure(connect.ParseFields(sure(os.ReadFile("testdata/offset-0.8.0.json"))))
	b := newBench(benchConfig(), newPaperLog(server{id: 1}, 2), offset)
	b.adopt(listsOf(b.config), shop("t u"))
	sure(0, b.observe(shop("t u"), b.read))
	if got := b.holds(); got != "hold u, report u" {
		t.Error(got)
	}
}

// The table x is excluded, unless a case has other lists. The task restarts after each statement.
func TestWhichHeldTablesAreSilenced(t *testing.T) {
	const arrive, include = "RENAME TABLE x TO u", "table.exclude.list= table.include.list=shop.[tu] "
	for _, c := range []struct {
		script, settings string
		silenced         bool
	}{
		{arrive, "", true},
		{"RENAME TABLE x TO v | RENAME TABLE v TO u", "", true},
		{arrive + " | RENAME TABLE u TO _u_del, _u_gho TO u", "", true},
		{arrive + " | DROP TABLE u | CREATE TABLE u (id int)", "", false},
		{arrive, include + "column.mask.with.1.chars=shop.t.v", false},
		{"RENAME TABLE t TO u | RENAME TABLE u TO v, x TO u", "", false},
		{"ALTER TABLE x CONVERT PARTITION p TO TABLE u", "", true},
		{"ALTER TABLE t CONVERT PARTITION p TO TABLE u", "column.mask.with.1.chars=shop.t.v", true},
		{"ALTER TABLE t CONVERT PARTITION p TO TABLE u", "column.mask.with.1.chars=shop.other.v", false},
		{"ALTER TABLE u EXCHANGE PARTITION p WITH TABLE x", "", false},
	} {
		b := benchOf("BEGIN; COMMIT", strings.Fields(c.settings)...)
		b.adopt(listsOf(b.config), shop("t"))
		for i, sql := range strings.Split(c.script, " | ") {
			b.source.log(i+2, sql)
			sure(0, b.readAll())
			b = newBench(b.config, b.source, b.offset())
		}
		if got := b.DropsChange(relation{"shop", "u"}); got != c.silenced {
			t.Errorf("%+v: the changes of u are dropped: %t", c, got)
		}
	}
}

// The table x is excluded. A migration copies a table into another, and then swaps the two.
func TestTheCopyOfAnExcludedOrHeldTableIsSilenced(t *testing.T) {
	const create, onlyHeld = "CREATE TABLE _u_gho LIKE u", "table.exclude.list= table.include.list=shop.[tu],shop._.* "
	long := strings.Repeat("l", 61)
	ghost, percona, retired := "_"+long[:59]+"_gho", "_"+long+"_n", "_"+long+"_o"
	excluded, masked := "table.exclude.list=shop."+long, "table.exclude.list= column.exclude.list=shop."+long+".v"
	migrate := func(copied string) string {
		return "CREATE TABLE " + copied + " LIKE " + long + " | RENAME TABLE " + long + " TO " + retired + ", " + copied + " TO " + long
	}
	for _, c := range []struct{ script, settings, held, silenced string }{
		{"CREATE TABLE " + ghost + " (id int)", excluded, ghost, ghost},
		{"CREATE TABLE " + ghost + " (id int)", masked, ghost, ghost},
		{"CREATE TABLE " + ghost + " (id int)", "table.exclude.list=", "", ""},
		{"CREATE TABLE " + percona + " (id int)", excluded, percona, percona},
		{"LIST t " + percona, masked, percona, percona},
		{migrate(ghost), excluded, retired, retired},
		{migrate(ghost), masked, "", ""},
		{migrate(percona), masked, "", ""},
		{"RENAME TABLE x TO " + long + " | " + migrate(ghost) + " | DROP TABLE " + retired, "", long, long},
		{"CREATE TABLE _x_gho LIKE x", "", "_x_gho", "_x_gho"},
		{"CREATE TABLE IF NOT EXISTS __x_new (id int)", "", "__x_new", "__x_new"},
		{"LIST t _x_20240101120000_del", "", "_x_20240101120000_del", "_x_20240101120000_del"},
		{"CREATE TABLE _x_gho LIKE x | RENAME TABLE x TO _x_del, _x_gho TO x", "", "_x_del", "_x_del"},
		{"CREATE TABLE _t_gho LIKE t", "", "", ""},
		{"RENAME TABLE x TO u | " + create + " | RENAME TABLE u TO _u_del, _u_gho TO u | DROP TABLE _u_del", "", "u", "u"},
		{"RENAME TABLE x TO u | " + create, onlyHeld, "u _u_gho", "_u_gho"},
		{"RENAME TABLE x TO u | " + create + " | RENAME TABLE u TO _u_del, _u_gho TO u | DROP TABLE _u_del", onlyHeld, "u", ""},
	} {
		b := benchOf("BEGIN; COMMIT", strings.Fields(c.settings)...)
		b.adopt(listsOf(b.config), shop("t"))
		for i, step := range strings.Split(c.script, " | ") {
			if tables, lists := strings.CutPrefix(step, "LIST"); lists {
				sure(0, b.observe(shop(tables), b.source.end))
				step = "BEGIN"
			}
			b.source.log(i+2, step)
			sure(0, b.readAll())
			b = newBench(b.config, b.source, b.offset())
		}
		if !slices.Equal(b.Held, shop(c.held)) || !slices.Equal(b.Silenced, shop(c.silenced)) {
			t.Errorf("%+v: held are %v, and silenced %v", c, b.Held, b.Silenced)
		}
	}
}
