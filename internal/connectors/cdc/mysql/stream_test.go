package mysql

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// benchOf returns a bench at the start of a log of MySQL. A semicolon separates the lines of a transaction, and a bar the transactions.
func benchOf(script string, settings ...string) *bench {
	l := newPaperLog(server{id: 1, gtids: true}, 2)
	first := position{at: l.end, gtids: &binlog.GTIDSet{}}
	for i, lines := range strings.Split(script, " | ") {
		l.log(i+1, strings.Split(lines, "; ")...)
	}
	return newBench(benchConfig(settings...), l, first.fields())
}

// outcome reads the log, and returns the records, the jobs, the divergences and a gap.
func (b *bench) outcome() string {
	err := b.readAll()
	all := b.topic
	for _, j := range b.Snapshot {
		all = append(all, "copy "+j.Table.Name)
	}
	for _, d := range b.Divergences {
		if d.Cause == capture.UnloggedChange || d.Cause == capture.StoppedCopy || d.Cause == capture.EqualRows { // see migrationOutcome
			all = append(all, "divergence "+d.Table.Name)
		}
	}
	if g, is := errors.AsType[gapError](err); is {
		all = append(all, "gap of "+g.subject())
	} else if err != nil {
		all = append(all, err.Error())
	}
	return strings.Join(all, ", ")
}

func TestWhatALogGives(t *testing.T) {
	const whenNeeded, ddl = "snapshot.mode=when_needed", "include.schema.changes=true"
	for _, c := range [][3]string{
		{"BEGIN; t - 1=1; ROLLBACK | BEGIN; t - 2=2; COMMIT", "c 2=2"},
		{"BEGIN; t - 1=1 | BEGIN; t - 2=2; COMMIT", "c 2=2"},
		{"XA START X'61',X'',1; t - 1=1; XA END X'61',X'',1; ONE PHASE", "c 1=1"},
		{"XA COMMIT X'61',X'',1", "gap of all tables"},
		{"BEGIN; t - 1=1; ROLLBACK TO s; COMMIT", "gap of all tables"},
		{"INCIDENT", "gap of all tables"},
		{"INCIDENT | BEGIN; t - 1=1; COMMIT", "c 1=1, copy t, copy u", whenNeeded},
		{"INCIDENT", "copy t, divergence u", whenNeeded + " snapshot.include.collection.list=shop.t"},
		{"BEGIN; t - 1=1; u ?; t - 2=2; COMMIT", "c 1=1, gap of shop.u"},
		{"BEGIN; u ?; u ?; COMMIT", "copy u", whenNeeded},
		{"BEGIN; SAVEPOINT s; u ?; ROLLBACK TO s; COMMIT", ""},
		{"BEGIN; DELETE FROM t; COMMIT", "gap of shop.t"},
		{"BEGIN; DELETE FROM t; ROLLBACK", "gap of shop.t"},
		{"BEGIN; DELETE FROM some_view; COMMIT", "gap of all tables"},
		{"BEGIN; DELETE FROM x; COMMIT", ""},
		{"BEGIN; SELECT f(); COMMIT", "gap of all tables"},
		{"TRUNCATE t | TRUNCATE x | TRUNCATE gone", "t, t"},
		{"RENAME TABLE t TO _t_del, _t_gho TO t", ""},
		{"DROP TABLE t | RENAME TABLE _t_new TO t", "copy t"},
		{"RENAME TABLE t TO x, u TO t", "copy t"},
		{"ALTER TABLE x RENAME TO t", "", "snapshot.mode=no_data"},
		{"ALTER TABLE t DROP PARTITION p | ALTER TABLE t DROP PARTITION q", "divergence t"},
		{"ALTER TABLE t DROP PARTITION p | DROP DATABASE shop", ""},
		{"SHUFFLE u AT ONCE", "divergence u"},
		{"DROP TABLE x | CREATE USER a IDENTIFIED BY 'b' | DROP TABLE mysql.y", "DROP TABLE `shop`.`x`", ddl},
		{"DROP TABLE IF EXISTS mysql.y, t, u", "DROP TABLE IF EXISTS `shop`.`t`, DROP TABLE IF EXISTS `shop`.`u`", ddl},
		{"TRUNCATE t | TRUNCATE x | ALTER TABLE x FORCE | CREATE DATABASE d", "t, ALTER TABLE x FORCE, CREATE DATABASE d", ddl},
		{"DROP TABLE x, t", "DROP TABLE `shop`.`t`", ddl + " schema.history.internal.store.only.captured.tables.ddl=true"},
		{"BEGIN; CREATE TABLE t (id int) START TRANSACTION; t - 1=1; COMMIT", "c 1=1"},
	} {
		if got := benchOf(c[0], strings.Fields(c[2])...).outcome(); got != c[1] {
			t.Errorf("%s, with %q\n got: %s\nwant: %s", c[0], c[2], got, c[1])
		}
	}
}

func TestWarningsAboutRowsWithoutRecords(t *testing.T) {
	for script, want := range map[string]string{
		"BEGIN; DELETE FROM x; COMMIT":                               "a trigger",
		"BEGIN; DELETE FROM mysql.rds_heartbeat2; COMMIT":            "",
		"DROP TABLE t, x":                                            "tables=shop.t ",
		"RENAME TABLE t TO x":                                        "tables=shop.t ",
		"ALTER TABLE _t_gho DROP PRIMARY KEY | ALTER TABLE t DROP v": "",
		"DROP DATABASE shop":                                         "database=shop",
		"RENAME TABLE t TO _t_del, _t_gho TO t | DROP TABLE _t_del":  "",
	} {
		b := benchOf(script, "skipped.operations=t")
		sure(0, b.readAll())
		if got := b.warnings.String(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestAMigrationToAnotherKeyIsNamed(t *testing.T) {
	for _, key := range [][]int{{0}, {0, 1}} {
		b := benchOf("BEGIN; t - 1=1; COMMIT | RENAME TABLE t TO _t_del, _t_gho TO t | BEGIN; t 1=1 -; COMMIT")
		b.source.events[len(b.source.events)-2].Table.Key = key
		b.expect(t, "c 1=1, d 1=1")
		if got := b.findingsAfterARestart(); strings.Contains(got, "The primary key of") != (len(key) > 1) {
			t.Errorf("%v: warnings: %q", key, got)
		}
	}
}

// The catalog has the table t, and no table s.
func TestASequenceGivesNoRecords(t *testing.T) {
	b := benchOf("BEGIN; s - 1=1; s - 2=2; t - 3=3; COMMIT")
	b.server.mariaDB = true
	for _, e := range b.source.events {
		if e.Table != nil {
			e.Table.Columns[0].Name = "next_not_cached_value"
		}
	}
	b.expect(t, "c 0=3")
}

func TestAFenceWaitsForTheXATransactionsThatCommitBeforeIt(t *testing.T) {
	const done, pending, unknown = "X'61',X'',1", "X'62',X'',1", "X'63',X'',1"
	b := benchOf("XA START " + done + "; PREPARE | XA START " + pending + "; PREPARE | XA COMMIT " + done)
	b.expect(t, "")
	b.Snapshot = []job{{}}
	f := b.currentWindow(b.at).fence
	if !f.awaits(done, time.Hour) || f.awaits(pending, 0) || !f.awaits(unknown, 0) || f.awaits(unknown, time.Hour) {
		t.Errorf("the fence is %+v", f)
	}
}

func (b *bench) expect(t *testing.T, want string) {
	t.Helper()
	if got := b.outcome(); got != want {
		t.Errorf("\n got: %s\nwant: %s", got, want)
	}
}

func TestARestartMeetsTheSameGapAndRepeatsNothing(t *testing.T) {
	for script, gap := range map[string]string{
		"BEGIN; t - 1=1; u ?; COMMIT":    "gap of shop.u",
		"BEGIN; t - 1=1; ROLLBACK":       "gap of all tables",
		"BEGIN; t - 1=1 | BEGIN; COMMIT": "gap of all tables",
	} {
		b := benchOf(script)
		b.limit = 0
		b.expect(t, "c 1=1, "+gap)
		newBench(b.config, b.source, b.offset()).expect(t, gap)
	}
}

func TestMetadataCountsTheRowsOfAnEarlierSession(t *testing.T) {
	b := benchOf("BEGIN; t - 1=1; COMMIT | BEGIN; t - 2=2; t - 3=3; COMMIT", "provide.transaction.metadata=true")
	b.Partial = []partialTransaction{{sourceUUID + ":2", 1}} // on the former server it came first
	b.expect(t, "BEGIN 0, c 1=1 #1, END 1, c 3=3 #2, END 2")
}

func TestASignalActsOnceAndOnlyIfCommitted(t *testing.T) {
	b := benchOf("BEGIN; x - 1=1; x - 2=2; x 2=2 -; COMMIT | BEGIN; x - 3=3; ROLLBACK", "signal.data.collection=shop.x")
	b.Partial = []partialTransaction{{sourceUUID + ":1", 1}}
	b.expect(t, "")
	if len(b.signals) != 1 || b.signals[0].ID != "2" {
		t.Errorf("signals: %v", b.signals)
	}
}

func TestDebeziumsOffsetInsideATransaction(t *testing.T) {
	b := benchOf("BEGIN; t - 1=1; t - 2=2; t - 3=3; t - 4=4; COMMIT | BEGIN; t - 5=5; COMMIT")
	begin := b.source.events[2].At
	offset := connect.Fields{"file": begin.File, "pos": begin.Offset, "event": int64(2), "row": int64(1)}
	taken := newBench(b.config, b.source, offset)
	newBench(b.config, b.source, taken.offset()).expect(t, "c 4=4, c 5=5")
	offset["pos"] = begin.Offset + 10
	newBench(b.config, b.source, offset).expect(t, "the offset lies inside a transaction; set pos to the start of one")
}

func TestGTIDsAreUsedOnlyWhileEachTransactionHasOne(t *testing.T) {
	b := benchOf("BEGIN; COMMIT")
	l := b.source
	l.server.gtids = false
	l.log(0, "BEGIN", "t - 1=1", "COMMIT")
	b.server.gtids = false
	b.expect(t, "c 1=1")
	if b.gtids != nil {
		t.Fatalf("after an anonymous transaction the position has %s", b.gtids)
	}
	l.server.gtids = true
	l.rotate()
	l.add(binlog.Event{Kind: binlog.PreviousGTIDs, Previous: sure(binlog.ParseGTIDSet(sourceUUID + ":1"))})
	l.log(2, "BEGIN", "COMMIT")
	b.expect(t, "c 1=1")
	if b.offset()["gtids"] != sourceUUID+":1-2" {
		t.Errorf("offset: %v", b.offset())
	}
}

func TestACopyWritesARowWhoseUpdateIsSkippedAndEndsADivergence(t *testing.T) {
	b, r := benchOf("BEGIN; t 1=1 1=2; t - 2=3; COMMIT", "skipped.operations=u"), relation{"shop", "t"}
	b.Snapshot, b.Divergences = []job{{Table: r}}, []divergence{{Table: r}}
	b.currentWindow(b.at)
	b.expect(t, "c 2=3, copy t, divergence t")
	c := &chunk{rowBatch: rowBatch{last: true}, definition: sure(b.definition(r, nil))}
	c.add(eventOf("t - 1=2", "").After)
	c.add(eventOf("t - 2=3", "").After)
	sure(b.merge(c))
	b.expect(t, "c 2=3, r 1=2")
}

func TestAMoveFindsTheGapsThatTheTaskWouldMeet(t *testing.T) {
	for line, want := range map[string]bool{"t ?": true, "INCIDENT": true, "DELETE FROM t": true, "DO f()": true, "DELETE FROM x": false} {
		b, e := benchOf("BEGIN; "+line+"; COMMIT"), eventOf(line, "")
		found := backlog{format: b.format}
		found.note(&e, b.parse(&e))
		if err := b.readAll(); (found.gap != "") != want || (err != nil) != want {
			t.Errorf("%s: the move finds %q, and the task %v", line, found.gap, err)
		}
	}
}

func TestAnOverrideActsOrIsRefused(t *testing.T) {
	const key = "snapshot.select.statement.overrides"
	s := serverInfo{tables: []relation{{"shop", "t"}}}
	for name, want := range map[string]bool{"shop.t": true, "`shop`.`t`": true, "Shop.T": false, "t": false} {
		c := benchConfig(key+"="+name, key+"."+name+"=SELECT 1")
		if acts, refusals := capture.OverrideOf(c, "shop.t") != "", s.checkOverrides(c); acts != want || acts != (refusals == nil) {
			t.Errorf("%s: acts: %t, refusals: %v", name, acts, refusals)
		}
	}
}

func FuzzOffset(f *testing.F) {
	f.Add(`{"file":"b.1","pos":9,"event":2,"row":1,"gtids":"0-1-5","snapshot":"INITIAL"}`)
	f.Add(`{"file":"b.1","pos":9,"gtids":"","millrace":"{\"partial\":[{\"id\":\"0-1-6\",\"rows\":2}]}"}`)
	f.Add(`{"file":"b.1","pos":9,"millrace":"{}","millrace_tables":"AAAAAAAAAAE="}`)
	f.Fuzz(func(t *testing.T, text string) {
		fields, _ := connect.ParseFields([]byte(text))
		if p, err := parsePosition(fields); err == nil {
			if again := sure(parsePosition(p.fields())); !maps.Equal(again.fields(), p.fields()) {
				t.Errorf("%v has become %v", p.fields(), again.fields())
			}
		}
	})
}
