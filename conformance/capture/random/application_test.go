package random

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	writers = 4
	keys    = 120 // of a table; at first two thirds of them have rows
)

// database is the server of a trial, with the standbys that the trial needs. It has the tables marks (id, v), docs (id, v, body)
// with whole old rows in the log, other (id, body) and signals (id, type, data).
type database interface {
	// session connects to the server that takes writes. A statement fails if it waits long for a lock.
	session() session
	// transaction draws the kind of a writer's next transaction.
	transaction() transaction
	// define draws the key and the columns of a table, and creates it. Each table has the column v.
	define(t *table)
	// newColumn draws a column that may be null.
	newColumn(name string) *column
	// rows returns the rows of a table, with the values that records must have.
	rows(t *table) []row
	qualified(table string) string
	// rewrite and lock return statements for a table: one writes its files anew, and one keeps all others out of it.
	rewrite(t *table) string
	lock(table string) string
	// reads reports whether the connector can take a row with a value of that size from the log, within the worker's memory.
	reads(size int) bool
	// slowFilter returns a condition that is true, and takes as long as release is not called.
	slowFilter() (condition string, release func())

	// connector returns the URL for `capture add`, and the settings of a file.
	connector() (url string, settings map[string]string)
	// heed follows the advice of a refusal, and reports whether it had any.
	heed(refusal string) bool
	// begun reports whether the connector has taken its place in the log.
	begun() bool
	// disconnect ends the sessions of the connector.
	disconnect()
	// restart stops the server and starts it again. Open transactions are rolled back.
	restart(crash bool)
	// purge removes the log that the connector, which is stopped, would read next.
	purge()
	// close frees the servers. Those of a trial that failed are not used again.
	close(failed bool)
}

// transaction has the statements of one. If it has a prepare, that comes before the commit or the rollback.
type transaction struct{ begin, prepare, commit, rollback string }

var plainTransaction = transaction{begin: "BEGIN", commit: "COMMIT", rollback: "ROLLBACK"}

type session interface {
	// run returns the first column of the rows of the last statement.
	run(sql string) ([]string, error)
	close()
}

type table struct {
	name, definition string
	key              []*column // none: a row is known by its version
	columns          []*column // beside the key and v
	wholeRows        bool      // the log has all values of each change
	captured         bool
	versions         map[int]int64 // of the rows that the writers see, by the number of their key
}

type column struct {
	name string
	// value returns SQL for the nth value. Those of a key differ. It is nil for a generated column.
	value    func(n int) string
	sqlType  string
	expected string // SQL for the value in records, with %s for the column
	since    int64  // older versions of rows have not been written with this column
	optional bool   // it is in all records or in none
}

// application writes to the tables. Each write gives its row a new version.
type application struct {
	*trial
	admin      session
	writers    [writers]writer
	tables     []*table
	locked     string // a table that the writers avoid
	version    int64
	rolledBack map[int64]bool
}

// writer changes the keys whose number leaves its own remainder, so it never waits for another.
type writer struct {
	session
	transaction
	phase phase
	undo  []func()
}

type phase int

const (
	idle phase = iota
	active
	prepared // the transaction outlives its session
)

func (a *application) open(tr *trial) {
	a.trial, a.rolledBack = tr, map[int64]bool{}
	a.reconnect()
}

// reconnect gives up the active transactions. A writer connects when it first writes.
func (a *application) reconnect() {
	a.hangUp()
	a.admin = a.db.session()
}

func (a *application) hangUp() {
	for i := range a.writers {
		w := &a.writers[i]
		if w.session != nil {
			w.close()
			w.session = nil
		}
		if w.phase == active {
			w.rollBack(0)
			w.phase = idle
		}
	}
	if a.admin != nil {
		a.admin.close()
	}
}

func (a *application) send(who string, s session, format string, args ...any) {
	sql := fmt.Sprintf(format, args...)
	a.note("%s: %s", who, sql)
	if _, err := s.run(sql); err != nil {
		failBy(err, harmless, "%.300s: %v", sql, err)
	}
}

func (a *application) exec(format string, args ...any) { a.send("admin", a.admin, format, args...) }

// read runs a query that gives each row as JSON.
func (a *application) read(query string) []row {
	texts, err := a.admin.run(query)
	check(err)
	all := make([]row, len(texts))
	for i, text := range texts {
		check(json.Unmarshal([]byte(text), &all[i]))
	}
	return all
}

func (a *application) next() int64 {
	a.version++
	return a.version
}

func (a *application) mark() int64 {
	version := a.next()
	a.exec("INSERT INTO marks VALUES (%d, %[1]d)", version)
	return version
}

// create makes a table with rows, which is not captured yet.
func (a *application) create() *table {
	t := &table{name: fmt.Sprint("t", len(a.tables)), versions: map[int]int64{}}
	a.db.define(t)
	a.note("%s", t.definition)
	var names string
	var rows []string
	for n := range keys {
		if n%3 != 0 {
			var values string
			t.versions[n] = a.next()
			names, values = a.values(t, n, t.versions[n])
			rows = append(rows, values)
		}
	}
	a.exec("INSERT INTO %s %s VALUES %s", t.name, names, strings.Join(rows, ", "))
	a.tables = append(a.tables, t)
	return t
}

// values returns the lists of columns and values for an insertion.
func (a *application) values(t *table, n int, version int64) (names, values string) {
	names, values = "(v", fmt.Sprint("(", version)
	for _, c := range t.key {
		names, values = names+", "+c.name, values+", "+c.value(n)
	}
	for _, c := range t.columns {
		if c.value != nil {
			names, values = names+", "+c.name, values+", "+c.value(a.random.IntN(1000))
		}
	}
	return names + ")", values + ")"
}

// write takes steps. Transactions stay open across steps, and after the last.
func (tr *trial) write(steps int) {
	for range steps {
		tr.app.step()
		time.Sleep(3 * time.Millisecond)
	}
}

// sendAs sends statements in the session of a writer.
func (a *application) sendAs(i int, statements ...string) {
	w := &a.writers[i]
	if w.session == nil {
		w.session = a.db.session()
	}
	a.send(fmt.Sprint("writer ", i), w, "%s", strings.Join(statements, "; "))
}

func (a *application) step() {
	i := a.random.IntN(writers)
	w := &a.writers[i]
	switch n := a.random.IntN(12); {
	case w.phase == idle:
		w.phase, w.transaction = active, a.db.transaction()
		a.sendAs(i, w.begin, a.change(i))
	case n <= 4 && w.mustPrepare():
		a.prepare(i)
	case n < 4:
		a.commit(i)
	case n == 4, n == 5 && w.phase == prepared:
		a.sendAs(i, w.rollback)
		w.rollBack(0)
		w.phase = idle
	case w.phase == prepared:
	case n == 5:
		savepoint := len(w.undo)
		a.sendAs(i, "SAVEPOINT s", a.change(i), "ROLLBACK TO s")
		w.rollBack(savepoint)
	case n == 6:
		a.sendAs(i, "SAVEPOINT s", a.change(i))
	default:
		a.sendAs(i, a.change(i))
	}
}

func (w *writer) mustPrepare() bool { return w.phase == active && w.prepare != "" }

func (a *application) prepare(i int) {
	if w := &a.writers[i]; w.mustPrepare() {
		w.phase = prepared
		a.sendAs(i, w.prepare)
	}
}

func (a *application) commit(i int) {
	w := &a.writers[i]
	a.prepare(i)
	if w.phase != idle {
		a.sendAs(i, w.commit)
	}
	w.phase, w.undo = idle, nil
}

// settle commits all open transactions.
func (a *application) settle() {
	for i := range writers {
		a.commit(i)
	}
}

func (w *writer) rollBack(to int) {
	for _, undo := range slices.Backward(w.undo[to:]) {
		undo()
	}
	w.undo = w.undo[:to]
}

// change returns an insertion, an update or a deletion for a writer, and applies it to the model.
func (a *application) change(i int) string {
	t := pick(a.random, slices.DeleteFunc(slices.Clone(a.tables), func(t *table) bool { return t.name == a.locked })...)
	own := func() int { return a.random.IntN(keys/writers)*writers + i }
	n, other, version := own(), own(), a.next()
	old, oldOther := t.versions[n], t.versions[other]
	a.writers[i].undo = append(a.writers[i].undo, func() {
		t.versions[other], t.versions[n] = oldOther, old
		a.rolledBack[version] = true
	})
	t.versions[n] = version
	if old == 0 {
		names, values := a.values(t, n, version)
		return fmt.Sprintf("INSERT INTO %s %s VALUES %s", t.name, names, values)
	}
	set := fmt.Sprint("v = ", version)
	switch kind := a.random.IntN(4); {
	case kind == 0:
		t.versions[n] = 0
		return fmt.Sprintf("DELETE FROM %s WHERE v = %d", t.name, old)
	case kind == 1 && oldOther == 0:
		t.versions[n], t.versions[other] = 0, version
		for _, c := range t.key {
			set += ", " + c.name + " = " + c.value(other)
		}
	}
	for _, c := range t.columns {
		if c.value != nil && a.chance(3) {
			set += ", " + c.name + " = " + c.value(a.random.IntN(1000))
		}
	}
	return fmt.Sprintf("UPDATE %s SET %s WHERE v = %d", t.name, set, old)
}

// alter runs one statement of DDL.
func (a *application) alter() {
	a.settle()
	t, name := pick(a.random, a.tables...), fmt.Sprint("c", a.next())
	at := slices.IndexFunc(t.columns, func(c *column) bool { return c.value != nil })
	switch kind := a.random.IntN(6); {
	case kind == 0 && at >= 0:
		a.exec("ALTER TABLE %s DROP COLUMN %s", t.name, t.columns[at].name)
		t.columns = slices.Delete(t.columns, at, at+1)
	case kind == 1 && at >= 0:
		a.exec("ALTER TABLE %s RENAME COLUMN %s TO %s", t.name, t.columns[at].name, name)
		t.columns[at].name, t.columns[at].since = name, a.version
	case kind == 2:
		a.exec("%s", a.db.rewrite(t))
	case kind == 3 && !a.sink: // the order of a truncation and of other keys is not kept
		a.exec("TRUNCATE TABLE %s", t.name)
		clear(t.versions)
	default:
		c := a.db.newColumn(name)
		c.since = a.version
		a.exec("ALTER TABLE %s ADD COLUMN %s %s", t.name, name, c.sqlType)
		t.columns = append(t.columns, c)
	}
}
