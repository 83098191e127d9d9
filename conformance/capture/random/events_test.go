package random

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

var sharedEvents = []event{
	{name: "DDL", weight: 12, run: changeTables},
	{name: "backlog", weight: 6, run: backlog},
	{name: "join", weight: 10, run: join},
	{name: "copy", weight: 6, run: copyTable},
	{name: "slow copy", weight: 3, run: slowCopy},
	{name: "lock", weight: 4, run: longLock},
	{name: "disconnect", weight: 5, run: disconnect},
	{name: "restart", weight: 5, run: restart},
	{name: "kill", weight: 2, run: kill},
	{name: "large row elsewhere", weight: 3, run: largeRowElsewhere},
	{name: "large row", weight: 2, run: largeRow},
	{name: "purge", weight: 2, run: purge, noSink: true},
}

// own makes an event of a method of one kind of database.
func own[D database](run func(D)) func(*trial) { return func(tr *trial) { run(tr.db.(D)) } }

func changeTables(tr *trial) {
	for range 3 {
		tr.write(8)
		tr.app.alter()
	}
}

// backlog lets the catalog get ahead of the log.
func backlog(tr *trial) {
	tr.steer(pick(tr.random, "pause", "stop"))
	changeTables(tr)
	tr.steer("resume")
}

// interrupt disturbs a copy, or leaves it alone.
func (tr *trial) interrupt() {
	tr.write(10)
	switch tr.random.IntN(5) {
	case 0:
		tr.note("disconnect")
		tr.db.disconnect()
	case 1:
		tr.app.alter()
	}
	tr.writeUntilCopied()
}

// join captures a table that is in use.
func join(tr *trial) {
	t := tr.app.create()
	tr.write(10)
	tr.capture(t)
	tr.configure()
	tr.interrupt()
}

// keyed returns the first table with a key, or nil.
func (tr *trial) keyed() *table {
	if at := slices.IndexFunc(tr.app.tables, func(t *table) bool { return t.key != nil }); at >= 0 {
		return tr.app.tables[at]
	}
	return nil
}

// signalFor returns the statement that asks for a copy of a table.
func (tr *trial) signalFor(t *table, filter string) string {
	data := fmt.Sprintf(`{"data-collections": [%q], "additional-conditions": [{"data-collection": %[1]q, "filter": %q}]}`,
		tr.db.qualified(t.name), filter)
	return fmt.Sprintf("INSERT INTO signals VALUES (%d, 'execute-snapshot', '%s')", tr.app.next(), strings.ReplaceAll(data, "'", "''"))
}

// signal asks for a copy of the first table with a key, and returns it or nil.
func (tr *trial) signal(filter string) *table {
	t := tr.keyed()
	if t != nil {
		tr.app.exec("%s", tr.signalFor(t, filter))
	}
	return t
}

// copyAgain has a consumer that lost its rows ask for them again.
func copyAgain(tr *trial) {
	if t := tr.signal(pick(tr.random, "", "v > 0")); t != nil {
		clear(tr.topics.copies[tr.topics.topicOf(t)].rows)
	}
}

func copyTable(tr *trial) {
	copyAgain(tr)
	tr.interrupt()
}

func slowCopy(tr *trial) {
	condition, release := tr.db.slowFilter()
	defer release()
	tr.signal(condition)
	for range 2 { // the copy begins during the first round
		tr.write(10)
		tr.app.settle()
		tr.flows("a chunk of a copy takes long")
		time.Sleep(pick(tr.random, 200*time.Millisecond, 2500*time.Millisecond))
	}
}

func longLock(tr *trial) {
	tr.app.locked = pick(tr.random, "other", tr.app.tables[0].name)
	holder := tr.db.session()
	defer holder.close()
	tr.app.send("holder", holder, "%s", tr.db.lock(tr.app.locked))
	if tr.chance(2) {
		tr.db.disconnect()
	}
	time.Sleep(2500 * time.Millisecond) // the connector looks for new tables meanwhile
	tr.write(10)
	tr.flows(tr.app.locked + " is locked")
	tr.app.locked = ""
}

func disconnect(tr *trial) {
	tr.write(15)
	tr.db.disconnect()
}

func restart(tr *trial) {
	tr.write(15)
	crash := tr.chance(2)
	tr.note("the server restarts; crash %t", crash)
	tr.db.restart(crash)
	tr.app.reconnect()
}

func kill(tr *trial) {
	if tr.chance(2) {
		tr.signal("")
	}
	tr.write(15)
	tr.note("kill -9")
	tr.worker.Kill()
	tr.write(10)
	tr.worker.start()
}

func (tr *trial) largeSize() int {
	if tr.plan.huge {
		return 250e6
	}
	return pick(tr.random, 1, 1, 2, 2, 3, 3, 5, 8, 40) * 1e6
}

func largeRowElsewhere(tr *trial) {
	size := max(tr.largeSize(), pick(tr.random, 0, 50_000_000)) // a smaller row stays within maxGrowth even if it is read whole
	tr.app.exec("INSERT INTO other VALUES (%d, repeat('x', %d))", tr.app.next(), size)
	tr.write(5)
}

var remedy = regexp.MustCompile(`max\.message\.bytes|max\.request\.size|memory\.budget\.bytes`)

// reservedFor returns the most memory that the update of a row with one large value takes: three times the old and the new row.
func reservedFor(size int) int { return 3 * 2 * size }

// largeRow writes a row that cannot become a record. The user then leaves out its large column, or else its table.
func largeRow(tr *trial) {
	const columns = "column.exclude.list"
	id, size := 47_110_000+tr.app.next(), pick(tr.random, 600_000, tr.largeSize())
	tr.app.exec("INSERT INTO docs VALUES (%d, %d, repeat('x', %d))", id, tr.app.next(), size)
	tooLarge := !tr.db.reads(size)
	if reserved := reservedFor(size); reserved < memoryBudget { // Go collects garbage when the heap has doubled
		tr.baseline += reserved
	}
	if !tooLarge { // otherwise the connector does not get this far
		tr.app.exec("UPDATE docs SET v = %d WHERE id = %d", tr.app.next(), id)
	}
	mark := tr.app.mark()
	if tr.leftOut == "docs" || tr.settings[columns] != "" && !tooLarge {
		return
	}
	tr.await(lives, "the large row fails the task", func() bool { return strings.Contains(tr.explain().text, "has failed on") })
	names := fmt.Sprint(id)
	if tooLarge { // the key is unknown
		names = "leave the table out"
	}
	if text := tr.explain().text; !strings.Contains(text, "docs") || !strings.Contains(text, names) || !remedy.MatchString(text) {
		fail(lives, "the status does not name the table of a large row, %s and the limit: %s", names, text)
	}
	if tr.within(2*time.Second, func() bool { return tr.topics.marks[mark] > 1 }) {
		fail(lives, "changes behind a large row are written again and again")
	}
	if tooLarge {
		tr.leftOut, tr.byAdd = "docs", false // `capture add` removes no table
	} else {
		tr.settings[columns] = tr.db.qualified("docs") + ".body"
	}
	tr.configure()
}

func purge(tr *trial) { tr.gap(tr.db.purge) }

func (tr *trial) stop() {
	tr.steer("stop")
	tr.await(lives, "the connector has stopped", func() bool {
		_, status := tr.worker.call("GET", "/connectors/"+tr.name+"/status", nil)
		return strings.Contains(status, `"tasks":[]`)
	})
}

// gap has the log lose changes while the connector is stopped. The task must fail, and its advice must lead to complete topics.
func (tr *trial) gap(cause func()) {
	tr.stop()
	cause()
	tr.write(10)
	tr.app.settle()
	tr.topics.forget()
	tr.steer("resume")
	tr.closeGap("")
}

// closeGap follows the advice for a gap. If the gap is in one table, the status must name it.
func (tr *trial) closeGap(table string) {
	const key = "snapshot.mode"
	if tr.settings[key] == "" {
		tr.await(equal, "the status names the gap", func() bool {
			text := tr.explain().text
			return strings.Contains(text, key+"=when_needed") && strings.Contains(text, table)
		})
		tr.settings[key] = "when_needed"
		tr.configure()
	}
	tr.await(equal, "the connector begins again", tr.db.begun)
	tr.writeUntilCopied()
}

// rewind captures some changes, which lose then takes from the database. No transaction may be open.
func (tr *trial) rewind(lose func()) {
	versions := map[*table]map[int]int64{}
	for _, t := range tr.app.tables {
		versions[t] = maps.Clone(t.versions)
	}
	tr.write(15)
	tr.compare()
	tr.gap(func() {
		tr.note("the database loses the changes of this episode")
		lose()
		tr.app.reconnect()
		for t, earlier := range versions {
			t.versions = earlier
		}
	})
}

// backUp copies the directory of a server that is down.
func backUp(dir string) (putBack func()) {
	check(exec.Command("cp", "-a", dir, dir+".copy").Run())
	return func() {
		check(os.RemoveAll(dir))
		check(os.Rename(dir+".copy", dir))
	}
}
