package random

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
)

func (e *mysqlEngine) events() []event {
	events := []event{
		{name: "late commit", weight: 8, run: own((*mysql).lateCommit)},
		{name: "new start", weight: 5, run: own((*mysql).startAnew), noSink: true},
		{name: "migration", weight: 5, run: own((*mysql).migrate)},
		{name: "swap", weight: 3, run: own((*mysql).swap)},
		{name: "repeated DDL", weight: 2, run: own((*mysql).repeatDDL)},
		{name: "unreadable change", weight: 3, run: own((*mysql).writeUnreadably)},
		{name: "long transaction", weight: 4, run: own((*mysql).longTransaction)},
		{name: "large rollback", weight: 2, run: own((*mysql).largeRollback)},
		{name: "silent network", weight: 2, run: own((*mysql).silence)},
		{name: "stopped standby", weight: 2, run: own((*mysql).stopStandby), once: true},
		{name: "failover", weight: 4, run: own((*mysql).failOver), once: true, noSink: true},
		{name: "failover with loss", weight: 2, run: own((*mysql).failOverWithLoss), once: true, noSink: true},
		{name: "switchover and back", weight: 2, run: own((*mysql).switchOverAndBack), once: true, noSink: true},
		{name: "reset", weight: 2, run: own((*mysql).reset), once: true, noSink: true},
		{name: "restore", weight: 1, run: own((*mysql).restore), once: true, noSink: true},
	}
	if e.product == mysqlserver.MySQL9 {
		events = append(events, event{name: "upgrade", weight: 1, run: own((*mysql).upgrade), once: true, costly: true})
	}
	return events
}

// begin has the first writer make some changes in a new transaction.
func (db *mysql) begin(tx transaction, changes int) {
	db.app.commit(0)
	w := &db.app.writers[0]
	w.phase, w.transaction = active, tx
	db.app.sendAs(0, w.begin)
	for range changes {
		db.app.sendAs(0, db.app.change(0))
	}
}

// commitLate commits the first writer's transaction. The log has it but no query sees it, since the server waits for a
// semi-synchronous replica. That lasts until the copy that the transaction or meanwhile asks for has got as far as it can.
func (db *mysql) commitLate(meanwhile func()) {
	w := &db.app.writers[0]
	prefix := db.choose("rpl_semi_sync_source", "rpl_semi_sync_master")
	done, reads := make(chan error, 1), db.topics.reads
	db.app.prepare(0)
	db.app.exec("SET GLOBAL %s_wait_point = AFTER_SYNC, GLOBAL %[1]s_timeout = 600000, GLOBAL %[1]s_enabled = ON", prefix)
	go func(s session) {
		_, err := s.run(w.commit)
		done <- err
	}(w.session)
	db.await(testbed, "the commit waits", func() bool { return db.runs("state LIKE 'Waiting for semi-sync ACK%'") })
	meanwhile()
	db.awaitCopy(reads)
	db.app.exec("SET GLOBAL %s_enabled = OFF", prefix)
	check(<-done)
	w.phase, w.undo = idle, nil
}

// runs reports whether the primary has such a session.
func (db *mysql) runs(condition string) bool { return len(sessionsWith(db.app.admin, condition)) > 0 }

// awaitCopy waits until a copy has begun, and then for as long as its rows arrive. reads is their count before the copy.
func (db *mysql) awaitCopy(reads int) {
	const quiet = 500 * time.Millisecond
	moved := func() bool { return db.topics.reads > reads }
	// Without GTIDs, a new connector waits for a new file of the log before it has a status. A copy of an empty table shows nothing.
	db.within(tolerance/2, func() bool {
		return moved() || db.explain().Figures["capture_snapshot_tables_remaining"] > 0 || db.runs("info LIKE 'FLUSH%'")
	})
	for db.within(quiet, moved) {
		reads = db.topics.reads
	}
	db.note("the commit goes on")
}

// lateCommit has a copy begin after the connector has read a transaction that queries cannot see yet.
func (db *mysql) lateCommit() {
	if t := db.keyed(); t != nil && db.chance(2) {
		db.begin(db.transaction(), 12)
		db.app.sendAs(0, db.signalFor(t, ""))
		db.commitLate(func() {})
		return
	}
	t := db.app.create()
	db.begin(db.transaction(), 12)
	db.commitLate(func() {
		db.capture(t)
		db.configure()
	})
}

// startAnew deletes the offsets. The connector then begins among transactions that are open, prepared or half committed.
func (db *mysql) startAnew() {
	db.stop()
	if code, answer := db.worker.call("DELETE", "/connectors/"+db.name+"/offsets", nil); code != http.StatusOK {
		fail(lives, "deleting the offsets: %s", answer)
	}
	db.topics.forget()
	db.write(25)
	db.begin(db.transaction(), 8)
	db.commitLate(func() { db.steer("resume") })
	db.await(equal, "the connector begins again", db.begun)
	db.interrupt()
}

// fill returns the statement that copies the rows of a table to another, and adds a number to their versions.
func fill(to string, from *table, shift int64) string {
	var names string
	for _, c := range slices.Concat(from.key, from.columns) {
		if c.value != nil {
			names += ", " + c.name
		}
	}
	return fmt.Sprintf("INSERT INTO %s (v%s) SELECT v + %d%[2]s FROM %[4]s", to, names, shift, from.name)
}

// migrate adds a column as gh-ost or pt-online-schema-change does, at times during a copy.
func (db *mysql) migrate() {
	t := pick(db.random, db.app.tables...)
	c := db.newColumn(fmt.Sprint("c", db.app.next()))
	suffixes := pick(db.random, [2]string{"_gho", "_del"}, [2]string{"_new", "_old"})
	shadow, old := "_"+t.name+suffixes[0], "_"+t.name+suffixes[1]
	db.app.exec("CREATE TABLE %s LIKE %s; ALTER TABLE %[1]s ADD COLUMN %[3]s %s FIRST", shadow, t.name, c.name, c.sqlType)
	db.write(10)
	db.app.settle()
	db.app.exec("%s", fill(shadow, t, 0))
	if db.chance(2) {
		copyAgain(db.trial)
	}
	db.app.exec("rename /* tool */ table `shop`.`%s` to `shop`.`%s`, `shop`.`%s` to `shop`.`%[1]s`; DROP TABLE %[2]s", t.name, old, shadow)
	c.since = db.app.next()
	t.columns = append(t.columns, c)
}

// swap gives the name of a table to one that has the same keys with new versions.
func (db *mysql) swap() {
	t := db.keyed()
	shift := db.app.version
	if t == nil {
		return
	}
	db.app.exec("CREATE TABLE fresh LIKE %s; %s", t.name, fill("fresh", t, shift))
	db.app.exec("RENAME TABLE %s TO stale, fresh TO %[1]s; DROP TABLE stale", t.name)
	for n, version := range t.versions {
		if version != 0 {
			t.versions[n] += shift
		}
	}
	db.app.version += shift
	db.interrupt()
}

// repeatDDL has a copy end beside an application that makes sure of its table all the time.
func (db *mysql) repeatDDL() {
	t := db.keyed()
	if t == nil {
		return
	}
	db.app.settle()
	db.note("an application repeats CREATE TABLE IF NOT EXISTS %s", t.name)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended := make(chan error, 1)
	go func(s session) {
		defer s.close()
		var err error
		for err == nil && ctx.Err() == nil {
			_, err = s.run("CREATE TABLE IF NOT EXISTS " + t.name + " (v int); DO SLEEP(0.002)")
		}
		ended <- err
	}(db.session())
	copyAgain(db.trial)
	db.compare()
	cancel()
	if err := <-ended; err != nil {
		failBy(err, harmless, "CREATE TABLE IF NOT EXISTS: %v", err)
	}
}

// writeUnreadably updates a row in a session that logs a part of it, or only the statement.
func (db *mysql) writeUnreadably() {
	t := db.keyed()
	if t == nil || db.standby != nil { // a standby logs it in its own way
		return
	}
	careless := db.session()
	defer careless.close()
	for n := range keys {
		if old := t.versions[n]; old != 0 {
			t.versions[n] = db.app.next()
			db.app.send("careless", careless, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET %s; UPDATE %s SET v = %d WHERE v = %d",
				pick(db.random, "binlog_row_image = MINIMAL", "binlog_format = STATEMENT"), t.name, t.versions[n], old)
			db.write(10)
			db.closeGap(t.name)
			return
		}
	}
}

// longTransaction interrupts the connector at about the time when its offset lies inside a transaction.
func (db *mysql) longTransaction() {
	db.begin(db.transaction(), 70)
	db.app.commit(0)
	if db.chance(2) {
		db.disconnect()
		return
	}
	db.stop()
	db.steer("resume")
}

// largeRollback undoes more rows than the connector holds in memory, between changes that stay.
func (db *mysql) largeRollback() {
	var rows []string
	for range 45 {
		version := db.app.next()
		db.app.rolledBack[version] = true
		rows = append(rows, fmt.Sprintf("(%d, %[1]d, repeat('x', 200000))", version))
	}
	db.begin(plainTransaction, 2)
	db.app.sendAs(0, keepUndone, "SAVEPOINT kept", db.app.change(0))
	db.app.sendAs(0, "SAVEPOINT undone", "INSERT INTO docs VALUES "+strings.Join(rows, ", "), "ROLLBACK TO undone", db.app.change(0))
}

func (db *mysql) silence() {
	db.standstill("the network passes nothing", func() func() {
		network := &db.source().relay.silent
		network.Lock()
		return network.Unlock
	})
}

func (db *mysql) stopStandby() {
	thread := pick(db.random, "IO_THREAD", "SQL_THREAD")
	db.standstill("the standby's "+thread+" is stopped", func() func() {
		db.standby.Exec("STOP REPLICA " + thread)
		return func() { db.standby.Exec("START REPLICA") }
	})
}

func (db *mysql) promote() {
	db.note("the standby takes over")
	db.primary.relay.close()
	db.standby.Promote()
	db.standby.Flags = slices.DeleteFunc(db.standby.Flags, func(flag string) bool { return flag == "--read-only" })
	db.primary, db.standby = db.standby, nil
	db.app.reconnect()
}

// failOver loses no transaction, but the connector may reach the standby before that has them all. Without GTIDs it is a gap.
func (db *mysql) failOver() {
	if !db.gtids {
		db.awaitStandby()
		db.gap(db.promote)
		return
	}
	if db.chance(2) {
		db.standby.Exec("STOP REPLICA SQL_THREAD")
	}
	if db.chance(3) {
		copyAgain(db.trial)
	}
	db.write(20)
	db.note("the primary is unreachable")
	db.primary.relay.close()
	db.write(10)
	time.Sleep(pick(db.random, 0, time.Second))
	db.standby.Exec("START REPLICA")
	db.awaitStandby()
	db.promote()
}

func (db *mysql) failOverWithLoss() {
	db.awaitStandby()
	db.standby.Exec("STOP REPLICA")
	db.rewind(db.promote)
}

// switchOverAndBack makes the primary a replica for a while. It does not log what it replicates, and the connector knows no other server.
func (db *mysql) switchOverAndBack() {
	first, second := db.primary, db.standby
	switchTo := func(next *mysqlHost) {
		db.app.settle()
		next.CatchUp(db.primary.Server)
		next.Promote()
		db.note("%s takes the writes", next.Port)
		db.primary = next
		db.app.reconnect()
	}
	db.gap(func() {
		switchTo(second)
		first.Follow(second.Server)
		db.write(15)
		db.app.mark()
		switchTo(first)
		db.standby = nil
	})
}

func (db *mysql) reset() {
	db.gap(func() {
		db.app.mark()
		db.disconnect()
		db.primary.ResetLog()
	})
}

// restore takes the server back to a copy of its disk. It then uses the same file names and GTIDs for other transactions.
func (db *mysql) restore() {
	s := db.primary
	s.ShutDown()
	putBack := backUp(s.Dir)
	s.Restart()
	db.app.reconnect()
	db.rewind(func() {
		s.Kill()
		putBack()
		s.Restart()
	})
}

func (db *mysql) upgrade() {
	db.write(15)
	db.app.settle() // a server with a prepared transaction refuses the upgrade
	db.primary.ShutDown()
	db.primary.Product = db.engine.product
	db.primary.Restart()
	db.app.reconnect()
}
