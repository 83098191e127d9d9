package random

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file adds to TestRandomPipelines what the default settings must get right: nulls in columns with defaults, masks on every type, and
// foreign and unique keys in a sink's tables.

// guardedTables is the state of the tables w_typed, w_parent and w_child.
type guardedTables struct {
	typed   *migrated // its columns open_N have defaults, and hidden_N have the same values behind a mask
	ordered bool      // topics have one partition
	// keysMayStop says that the source may have sent former values of a unique column again. keysStopped says that the sink has stopped at one.
	keysMayStop, keysStopped bool
}

var guardSteps = []fanOutStep{
	{do: (*fanOut).abortTransactions},
	{then: (*fanOut).replaceParent},
	{then: (*fanOut).swapCodesAndCrash},
	{then: (*fanOut).writeLostValue, onlyPostgres: true},
}

// createGuardedTables returns the source's mask.
func (f *fanOut) createGuardedTables() (mask string) {
	kinds := f.kinds
	switch {
	case isShortForm():
	case f.source.isPostgres():
		f.exec(rareObjects)
		kinds = slices.Concat(kinds, rarePostgresKinds)
	default:
		kinds = slices.Concat(kinds, rareMySQLKinds)
	}
	f.typed = &migrated{name: "w_typed", columns: []*migratedColumn{{kind("int", numberForm, ""), "id", true},
		{kind("decimal(9,2)", numberForm, "1.50"), "amount", false}}}
	for i, at := range f.random.Perm(len(kinds))[:10] {
		f.typed.columns = append(f.typed.columns, &migratedColumn{kinds[at], fmt.Sprint("open_", i), false},
			&migratedColumn{kinds[at], fmt.Sprint("hidden_", i), f.random.IntN(2) == 0})
	}
	f.create(f.typed, "w_typed")
	for _, c := range f.openColumns().columns[1:] {
		if _, err := f.source.run(fmt.Sprintf("ALTER TABLE w_typed ALTER %s SET DEFAULT %s", c.name, c.values[0])); f.source.isPostgres() {
			check(err) // MySQL has no defaults for some types
		}
	}
	f.exec("DELETE FROM w_typed")
	for range 4 {
		f.writeTypedRow()
	}
	const parent = "CREATE TABLE %s (id int PRIMARY KEY, n int UNIQUE)"
	const child = "CREATE TABLE %s (id int PRIMARY KEY, n int, CONSTRAINT parent FOREIGN KEY (n) REFERENCES %s (id) ON DELETE CASCADE)"
	f.exec(parent+"; "+child+"; INSERT INTO w_parent VALUES (1, 1), (2, 2), (3, 3)", "w_parent", "w_child", "w_parent")
	f.execOn(f.sink, parent+"; "+child, f.copyOf("w_parent"), f.copyOf("w_child"), f.copyOf("w_parent"))
	return pick(f.random, "column.mask.with.7.chars", "column.mask.hash.SHA-256.with.salt.y") + `=.*\.hidden_\d+`
}

// openColumns returns w_typed without its masked columns.
func (f *fanOut) openColumns() *migrated {
	masked := func(c *migratedColumn) bool { return strings.HasPrefix(c.name, "hidden_") }
	return &migrated{name: f.typed.name, columns: slices.DeleteFunc(slices.Clone(f.typed.columns), masked)}
}

func (f *fanOut) writeTypedRow() {
	key, value := f.random.IntN(migratedKeys), ""
	f.exec("DELETE FROM w_typed WHERE id = %d", key)
	f.insertWith(f.typed, "w_typed", key, func(c *migratedColumn) string {
		if strings.HasPrefix(c.name, "hidden_") {
			return value
		}
		if value = pick(f.random, c.values...); f.random.IntN(3) == 0 {
			return "NULL"
		}
		return value
	})
	f.exec("UPDATE w_typed SET %s = NULL WHERE id = %d", pick(f.random, f.openColumns().columns[2:]...).name, key)
}

func (f *fanOut) createGuardedSinks() {
	const replacing = "transforms=row,r transforms.row.type=ExtractNewRecordState transforms.r.type=ReplaceField$Value transforms.r.renames=no:none"
	f.createJDBCSink("typed", "${topic}", mirroring+pick(f.random, "", unwrapping, replacing), "w_typed")
	f.createJDBCSink("keys", "${topic}", mirroring, "w_parent", "w_child")
	f.awaitKeys()
	f.exec("INSERT INTO w_child VALUES (1, 1), (2, 1), (3, 2)") // a child that overtakes its parent is refused
}

// failureOf returns the status of a sink whose task has failed, or "".
func (f *fanOut) failureOf(sink string) string {
	if _, status := f.worker.call("GET", "/connectors/"+f.name+"-"+sink+"/status", nil); strings.Contains(status, `"FAILED"`) {
		return status
	}
	return ""
}

// keysDifference returns "" if the copies of w_parent and w_child are right.
func (f *fanOut) keysDifference() string {
	for _, table := range []string{"w_parent", "w_child"} {
		got, err := rowsIn(f.sink, f.copyOf(table))
		check(err)
		slices.Sort(got)
		if want := f.sourceRows(table); !slices.Equal(got, want) {
			return fmt.Sprintf("the copy of %s has %v, and the source %v", table, got, want)
		}
	}
	return ""
}

// awaitSink waits until a sink is right, or has stopped with a cause that matches an expression. It reports whether it has stopped.
func (f *fanOut) awaitSink(sink, allowedCause string, difference func() string) (stopped bool) {
	for deadline := time.Now().Add(patience); ; time.Sleep(400 * time.Millisecond) {
		wrong, failure := difference(), f.failureOf(sink)
		switch {
		case failure != "" && allowedCause != "" && regexp.MustCompile(allowedCause).MatchString(failure):
			return true
		case failure != "":
			fail(equal, "the sink %s has failed: %s", sink, failure)
		case wrong == "":
			return false
		case time.Now().After(deadline):
			fail(equal, "the sink %s runs, and %s", sink, wrong)
		}
	}
}

func (f *fanOut) awaitKeys() {
	if cause := map[bool]string{true: "duplicate key"}[f.keysMayStop]; !f.keysStopped {
		f.keysStopped = f.awaitSink("keys", cause, f.keysDifference)
	}
}

// awaitGuardedTables is the part of settle for the tables of this file.
func (f *fanOut) awaitGuardedTables() {
	f.writeTypedRow()
	f.awaitKeys()
	f.awaitSink("typed", "", func() string { return f.allDifferences(f.openColumns()) })
}

// replaceParent deletes a row with children, and gives its key to a row with another child.
func (f *fanOut) replaceParent() {
	const deletion, successor = "DELETE FROM w_parent WHERE id = 1", "INSERT INTO w_parent VALUES (1, 9)"
	const child = "INSERT INTO w_child VALUES (4, 1)"
	if f.awaitKeys(); f.keysStopped || f.keysMayStop {
		return
	}
	if !f.source.isPostgres() { // the binlog lacks the deletions of the children, so the sink must cascade
		for _, sql := range []string{deletion, successor, child} {
			f.exec("%s", sql)
			f.awaitKeys()
		}
		return
	}
	f.must("connect", "stop", f.name+"-keys") // it then finds the changes in both topics
	f.exec("%s; %s; %s", deletion, successor, child)
	f.await("the child is in its topic", func() bool { return strings.Contains(f.recordsOf("w_child"), `"id":4`) })
	f.must("connect", "resume", f.name+"-keys")
	f.awaitKeys()
}

func (f *fanOut) restart(sink string) {
	f.must("connect", "restart", f.name+"-"+sink)
	f.await("the sink runs", func() bool { return f.failureOf(sink) == "" })
}

// swapCodesAndCrash kills the worker when the sink has written changes that it cannot write a second time.
func (f *fanOut) swapCodesAndCrash() {
	if !f.ordered { // the partitions of a topic have no order, so no sink could write these changes
		return
	}
	f.exec("UPDATE w_parent SET n = 20 WHERE id = 2; UPDATE w_parent SET n = 21 WHERE id = 2; UPDATE w_parent SET n = 20 WHERE id = 3")
	for deadline := time.Now().Add(patience); f.keysDifference() != "" && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	f.steps = append(f.steps, "the worker crashes")
	f.worker.Kill()
	f.worker.start()
	f.resent, f.keysMayStop = true, !f.worker.exact
	f.await("the source runs", func() bool { return f.worker.explain(f.name).copied() })
	f.exec("UPDATE w_parent SET n = 22 WHERE id = 2")
}

// writeLostValue stops the sink at a value that has no form in a record, and follows the remedy.
func (f *fanOut) writeLostValue() {
	f.exec("UPDATE w_typed SET amount = 7")
	difference := func() string { return f.allDifferences(f.openColumns()) }
	f.awaitSink("typed", "", difference)
	f.exec("UPDATE w_typed SET amount = 'NaN'")
	f.awaitSink("typed", "could not convert or fetch the values of amount", func() string { return "has not stopped at NaN" })
	if rows, err := f.sink.run("SELECT id FROM " + f.copyOf("w_typed") + " WHERE amount IS DISTINCT FROM 7"); len(rows) > 0 || err != nil {
		fail(equal, "the sink has written a substitute in the rows %v (%v)", rows, err)
	}
	f.exec("UPDATE w_typed SET amount = 8")
	f.must("connect", "set", f.name+"-typed", "lost.values.handling.mode=skip")
	f.restart("typed")
}

// zeroText matches the texts that a masked value may have in common with its column's real value. Bytes are in base64 or escaped.
var zeroText = regexp.MustCompile(`^(|null|0(\.0+)?|false|\[\]|\{\}|"A*=*"|"(\\u0000)+")$`)

// revealedTypes returns the types of the masked columns whose real values are in the topic of w_typed.
func (f *fanOut) revealedTypes() (types []string) {
	compared := 0
	for line := range strings.Lines(f.recordsOf("w_typed")) {
		var event struct {
			Payload       json.RawMessage
			Before, After map[string]json.RawMessage
		}
		if json.Unmarshal([]byte(line), &event) == nil && event.Payload != nil {
			check(json.Unmarshal(event.Payload, &event))
		}
		for _, row := range []map[string]json.RawMessage{event.Before, event.After} {
			for _, c := range f.typed.columns {
				number, masked := strings.CutPrefix(c.name, "hidden_")
				if real := string(row["open_"+number]); masked && !zeroText.MatchString(real) {
					compared++
					if string(row[c.name]) == real {
						types = append(types, c.sqlType+" "+real)
					}
				}
			}
		}
	}
	if compared == 0 {
		fail(testbed, "the topic of w_typed has no value to compare")
	}
	return types
}
