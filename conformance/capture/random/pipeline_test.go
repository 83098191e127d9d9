package random

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// TestRandomPipelines gives two tables a random set of consumers and foreign writers, and then migrates them. After each step:
//
//  1. No masked or excluded value is in a topic.
//  2. No copy lacks a row that it is meant to keep, whatever the findings say.
//  3. Each copy is right, or a lasting finding says that it may not be. No finding is an excuse while DDL has changed no row.
//  4. An exclusive mirror equals the source in every column that no setting hides, also after its topic has expired.
//  5. A renamed excluded table and a detached partition publish no secret, and a table in another letter case overwrites no row.
//  6. A null stays null, no aborted record is delivered, and a sink with foreign and unique keys is right or has stopped with the cause.
//
// In half of the seeds, all sinks have errors.tolerance=all, which excuses nothing.
func TestRandomPipelines(t *testing.T) {
	products := []mysqlserver.Product{postgreSQL, mysqlserver.MariaDB, mysqlserver.MySQL8}
	first, seeds := testrun.Seed(t), setting(t, "SEEDS", 70)
	if isShortForm() {
		products, seeds = products[first%2:][:1], 1
	}
	site := newSite(t)
	for _, product := range products {
		for seed := first; seed < first+uint64(seeds); seed++ {
			k := pipelineKind{from: product, to: postgreSQL, avro: seed%3 == 0}
			site.run(t, fmt.Sprint(product, "/", seed), k, seed, func(p *pipeline) { (&fanOut{pipeline: p}).run() })
		}
	}
}

// fanOut is a source with several consumers. Its tables have the columns id, n, host, label and a secret. Migrations change the table a;
// the rows of b share some sinks with it. No id is used twice.
type fanOut struct {
	*pipeline
	guardedTables
	tolerance string   // errors.tolerance of all sinks
	secret    string   // the present name of that column in a
	public    []string // the further columns of a that no setting hides
	protected bool
	counter   int
	rewritten bool     // DDL has changed or removed rows
	archived  []string // the ids that a has had since its last TRUNCATE
	consumers []consumer
	sinks     []string
	resent    bool // the test has asked for a snapshot, which doubles the rows of a copy that appends
	excludes  bool // the source has a table.exclude.list
	cased     bool // a sink has two topics that differ only in case
}

const secretValue = "top-secret"

func (f *fanOut) run() {
	defer f.deleteSinks()
	f.secret = "secret"
	f.public = []string{"label"}
	if !f.source.isPostgres() {
		f.exec("SET explicit_defaults_for_timestamp = %s, sql_mode = ''", pick(f.random, "ON", "OFF"))
	}
	for _, table := range []string{"a", "b"} {
		f.exec("CREATE TABLE %s (id int PRIMARY KEY, n int UNIQUE, host int DEFAULT 1, label int DEFAULT 2, secret varchar(99), "+
			"bulk int DEFAULT 3)", table)
		for range 12 {
			f.insertRow(table)
		}
	}
	partitions := pick(f.random, "1", "1", "3")
	f.ordered, f.tolerance = partitions == "1", pick(f.random, "none", "all")
	settings, excluded := f.createNamedTables()
	settings = append(settings, f.createGuardedTables())
	rule := pick(f.random, "", "column.exclude.list", "column.mask.with.4.chars", "column.mask.hash.v2.MD5.with.salt.x")
	f.protected = rule != ""
	if rule == "column.exclude.list" {
		excluded = append(excluded, `.*\.secret`)
	} else if f.protected {
		settings = append(settings, rule+`=.*\.secret`)
	}
	settings = append(settings, "topic.creation.default.partitions="+partitions, "column.exclude.list="+strings.Join(excluded, ","))
	f.startSource("a,b,w*", settings...)
	f.createGuardedSinks()
	f.createJDBCSink("slim", "slim", "insert.mode=upsert primary.key.mode=record_key field.exclude.list=bulk", "a")
	for _, i := range f.random.Perm(len(consumerKinds))[:4] {
		f.consumers = append(f.consumers, consumerKinds[i](f))
	}
	if f.ordered {
		f.consumers = append(f.consumers, f.exclusive())
	}
	f.settle()
	for _, c := range f.consumers {
		if c.table != "" && f.random.IntN(3) == 0 {
			f.execOn(f.sink, "CREATE VIEW %s_view AS SELECT * FROM %[1]s", c.table)
		}
	}
	for i, c := range f.consumers {
		if c.table != "" && !c.keepsHistory {
			f.consumers[i].foreign = f.writeForeignRows(c)
		}
	}
	for _, step := range f.drawSteps() {
		if f.random.IntN(3) == 0 {
			f.expireTopic()
		}
		stopped := f.random.IntN(5) == 0
		if stopped {
			f.must("connect", "stop", f.name)
		}
		if step.do != nil {
			step.do(f)
		}
		f.rewritten = f.rewritten || step.rewrites
		f.writeRows()
		if stopped {
			f.must("connect", "resume", f.name)
		}
		if step.then != nil {
			step.then(f)
		}
		f.settle()
	}
}

// drawSteps returns four of fanOutSteps, two of namingSteps and two of guardSteps, in a random order.
func (f *fanOut) drawSteps() []fanOutStep {
	shuffled := func(all []fanOutStep) []fanOutStep {
		all = slices.DeleteFunc(slices.Clone(all), func(s fanOutStep) bool { return s.onlyPostgres && !f.source.isPostgres() })
		f.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return all
	}
	return shuffled(slices.Concat(shuffled(fanOutSteps)[:4], shuffled(namingSteps)[:2], shuffled(guardSteps)[:2]))
}

// writeForeignRows may let an application, or a connector that is then deleted, add rows to a sink's table. It returns those rows.
func (f *fanOut) writeForeignRows(c consumer) []string {
	switch dice := f.random.IntN(3); {
	case dice == 0:
		return nil
	case dice == 1 || slices.Contains(c.sources, "b"):
		f.execOn(f.sink, "INSERT INTO %s (id, n) VALUES (-1, -1)", c.table)
		return []string{"-1=-1"}
	}
	f.createJDBCSink("former", c.table, mirroring, "b")
	c.foreign = f.sourceRows("b")
	f.await("the second connector has written", func() bool { return f.judge(c) == "" })
	f.worker.call("DELETE", "/connectors/"+f.name+"-former", nil)
	return c.foreign
}

// fanOutStep is a migration. The source may be stopped during do, and runs during then. Either may be nil.
type fanOutStep struct {
	rewrites, onlyPostgres bool
	do, then               func(*fanOut)
}

var fanOutSteps = []fanOutStep{
	{do: func(f *fanOut) { f.exec("ALTER TABLE a ADD note text") }},
	{do: func(f *fanOut) { f.exec("CREATE INDEX %s ON a (n)", f.newName()) }},
	{rewrites: true, do: func(f *fanOut) { f.exec("ALTER TABLE a ADD flag int NOT NULL DEFAULT 1") }},
	{rewrites: true, do: func(f *fanOut) { f.widen("id") }},
	{rewrites: true, do: func(f *fanOut) { f.widen("n") }},
	{rewrites: true, do: (*fanOut).renameSecret},
	{rewrites: true, do: (*fanOut).swapColumn},
	{rewrites: true, do: (*fanOut).dropHostAndRenameLabel, then: (*fanOut).confirmRegion},
	{rewrites: true, do: (*fanOut).addTimestamp},
	{rewrites: true, do: (*fanOut).rebuild, then: (*fanOut).copyAfterCancelledSnapshot},
	{rewrites: true, do: (*fanOut).rebuild, then: (*fanOut).copyAfterCancelledSnapshot},
	{rewrites: true, do: func(f *fanOut) {
		f.exec("TRUNCATE TABLE a")
		f.archived = nil
		for i := range f.consumers {
			f.consumers[i].foreign = nil
		}
	}},
}

// expireTopic does what retention does to the topic of a, once the sinks have read it.
func (f *fanOut) expireTopic() {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(f.broker))
	check(err)
	defer admin.Close()
	ends, err := admin.ListEndOffsets(f.t.Context(), f.topicOf("a"))
	check(err)
	read := ends.Offsets()
	for _, c := range f.consumers {
		if c.readsTopic {
			continue
		}
		committed, err := admin.FetchOffsets(f.t.Context(), "connect-"+f.name+"-"+c.name)
		check(err)
		for partition, end := range read[f.topicOf("a")] {
			end.At = min(end.At, max(0, committed[end.Topic][partition].At))
			read[end.Topic][partition] = end
		}
	}
	f.steps = append(f.steps, fmt.Sprint("records expire up to ", read))
	deleted, err := admin.DeleteRecords(f.t.Context(), read)
	check(cmp.Or(err, deleted.Error()))
	f.consumers = slices.DeleteFunc(f.consumers, func(c consumer) bool { return c.readsTopic })
}

// swapColumn changes the type of a column online, through a work column.
func (f *fanOut) swapColumn() {
	f.exec("ALTER TABLE a ADD work bigint; UPDATE a SET work = id")
	f.exec("ALTER TABLE a DROP %s; ALTER TABLE a RENAME COLUMN work TO %[1]s", f.public[0])
}

// dropHostAndRenameLabel looks to a sink like a rename of the column that it hides.
func (f *fanOut) dropHostAndRenameLabel() {
	f.exec("ALTER TABLE a RENAME COLUMN label TO region; ALTER TABLE a DROP host")
	f.public[0] = "region"
}

// addTimestamp fills all rows if MySQL has explicit_defaults_for_timestamp=OFF.
func (f *fanOut) addTimestamp() {
	f.exec("ALTER TABLE a ADD touched TIMESTAMP")
	f.public = append(f.public, "CASE WHEN touched IS NOT NULL THEN 1 END")
}

func (f *fanOut) widen(column string) {
	f.alterColumn(&migrated{name: "a"}, &migratedColumn{kind("bigint", numberForm, ""), column, true}, "TYPE bigint")
}

// renameSecret goes through a name that only the log has, and may give the first name to a new column.
func (f *fanOut) renameSecret() {
	for range 2 {
		name := f.newName()
		f.exec("ALTER TABLE a RENAME COLUMN %s TO %s", f.secret, name)
		f.secret = name
		f.insertRow("a")
	}
	if f.random.IntN(2) == 0 {
		f.exec("ALTER TABLE a ADD secret varchar(99)")
	}
}

// rebuild swaps in a copy that lacks some rows, and in which the secret may have another name. One row gets a new id.
func (f *fanOut) rebuild() {
	if f.source.isPostgres() {
		f.exec("CREATE TABLE staged (LIKE a INCLUDING ALL)")
	} else {
		f.exec("CREATE TABLE staged LIKE a")
	}
	if f.random.IntN(2) == 0 {
		name := f.newName()
		rename := "ALTER TABLE staged RENAME COLUMN %s TO %s"
		if !f.source.isPostgres() { // as if the copy had been created with that name
			rename = "SET sql_log_bin = 0; " + rename + "; SET sql_log_bin = 1"
		}
		f.exec(rename, f.secret, name)
		f.secret = name
	}
	f.exec("INSERT INTO staged SELECT * FROM a WHERE MOD(id, 4) > 0")
	if ids := idsOf(f.sourceRows("staged")); ids != nil {
		f.exec("UPDATE staged SET id = %d WHERE id = %s", f.next(), ids[0])
	}
	f.exec("DROP TABLE a; ALTER TABLE staged RENAME TO a")
}

// copyAfterCancelledSnapshot follows the findings of a source that takes no snapshot of a swapped-in table. Within a minute after a hidden
// column was renamed, the source cannot tell that the former table lacked that column too.
func (f *fanOut) copyAfterCancelledSnapshot() {
	f.awaitReaction()
	if !strings.Contains(strings.Join(f.worker.explain(f.name).Findings, " "), `may have another column in place of "bulk"`) {
		return
	}
	f.must("capture", "copy", f.name+".a", "--name", f.name)
	f.resent = true
	if f.ordered { // no truncate event has removed the former rows, as another finding says
		f.must("capture", "verify", f.name+".a", "--repair", "--name", f.name, "--sink", f.name+"-exclusive")
	}
}

func (f *fanOut) next() int {
	f.counter++
	return f.counter
}

func (f *fanOut) insertRow(table string) {
	f.exec("INSERT INTO %s (id, n, %s) VALUES (%d, %d, '%s')", table, f.secret, f.next(), f.next(), secretValue)
	f.next() // so that ids have all remainders
}

func (f *fanOut) writeRows() {
	f.insertRow("a")
	for range 3 {
		ids := idsOf(f.sourceRows("a"))
		f.exec("UPDATE a SET n = %d WHERE id = %s", f.next(), pick(f.random, ids...))
		f.exec("DELETE FROM a WHERE id = %s", pick(f.random, ids...))
		f.insertRow("a")
	}
}

// rowsIn returns the rows of a table as ID=N.
func rowsIn(db session, table string) ([]string, error) {
	return db.run("SELECT CONCAT(id, '=', n) FROM " + table)
}

func (f *fanOut) sourceRows(tables ...string) (all []string) {
	for _, table := range tables {
		rows, err := rowsIn(f.source, table)
		check(err)
		all = append(all, rows...)
	}
	slices.Sort(all)
	return all
}

func idsOf(rows []string) (ids []string) {
	for _, row := range rows {
		id, _, _ := strings.Cut(row, "=")
		ids = append(ids, id)
	}
	return ids
}

func (f *fanOut) awaitReaction() {
	time.Sleep(2 * time.Second) // no event shows that the source has polled the catalog and found nothing to do
	f.await("the snapshots have ended", func() bool { return f.worker.explain(f.name).copied() })
}

// settle lets the source react, writes a last row, and checks the invariants.
func (f *fanOut) settle() {
	f.awaitReaction()
	f.insertRow("a")
	f.archived = append(f.archived, idsOf(f.sourceRows("a"))...)
	var complaints []string
	deadline := time.Now().Add(patience)
	for _, c := range f.consumers {
		complaint := f.judge(c)
		for pauses := retry.Between(300*time.Millisecond, 5*time.Second); complaint != "" && time.Now().Before(deadline); {
			f.keepExtraRows()
			time.Sleep(pauses.Next())
			complaint = f.judge(c)
		}
		if complaint != "" {
			complaints = append(complaints, "the copy "+c.name+" "+complaint)
		}
	}
	f.awaitGuardedTables()
	var open []string
	if !f.protected {
		open = []string{f.topicOf("a"), f.topicOf("b")}
	}
	if got := f.topicsWithSecret(); !slices.Equal(got, open) {
		complaints = append(complaints, fmt.Sprintf("the topics %v have the secret, and only %v should", got, open))
	}
	if types := f.revealedTypes(); types != nil {
		complaints = append(complaints, fmt.Sprintf("the topic has the values of masked columns: %.200q", types))
	}
	complaints = append(complaints, f.namingComplaints()...)
	if complaints != nil {
		fail(equal, "%s", strings.Join(complaints, "\n"))
	}
}

// keepExtraRows resumes the sinks that are paused after a removal, whose finding the source keeps. TestRandomBreaks follows the other remedies.
func (f *fanOut) keepExtraRows() {
	for _, sink := range f.sinks {
		if f.rewritten && len(f.pausesOf(sink)) > 0 {
			f.must("connect", "dismiss", sink, f.topicOf("a"))
		}
	}
}

// judge returns what is wrong with a copy, or "".
func (f *fanOut) judge(c consumer) string {
	got, warned := c.read()
	slices.Sort(got)
	want := append(f.sourceRows(c.sources...), c.foreign...)
	slices.Sort(want)
	lacks := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(some), func(s string) bool { return slices.Contains(all, s) })
	}
	kept, right := idsOf(want), slices.Equal(got, want)
	if c.keepsHistory {
		kept = f.archived
		right = len(lacks(got, want)) == 0 && (f.resent || len(slices.Compact(slices.Clone(got))) == len(got))
	}
	if lost := lacks(idsOf(got), kept); len(lost) > 0 {
		return fmt.Sprintf("lacks the rows %v", lost)
	}
	if right && c.exclusive {
		return f.withheldColumn(c)
	}
	if right || (f.rewritten && !c.exclusive && (warned || f.hasFinding(f.name+"-"+c.name) || f.hasFinding(f.name))) {
		return ""
	}
	return fmt.Sprintf("has %v without a finding, and the source %v", got, want)
}

// withheldColumn describes a public column whose values a copy lacks, or returns "".
func (f *fanOut) withheldColumn(c consumer) string {
	for _, column := range f.public {
		want, err := f.source.cells("a", "id", column, numberForm)
		check(err)
		if got, err := f.sink.cells(c.name, "id", column, numberForm); !slices.Equal(got, want) {
			return fmt.Sprintf("has %v for %s, and the source %v (%v)", got, column, want, err)
		}
	}
	return ""
}

// aboutRows matches the lasting findings that say that rows are stale or doubled.
var aboutRows = regexp.MustCompile(`keeps? rows|out of order|have them twice|may differ`)

func (f *fanOut) hasFinding(connector string) bool {
	return slices.ContainsFunc(f.worker.explain(connector).Findings, aboutRows.MatchString)
}

func (f *fanOut) topicOf(table string) string { return f.name + "." + f.name + "." + table }

// recordsOf returns the values in the topic of a table, or "" if it does not exist yet.
func (f *fanOut) recordsOf(table string) string {
	out, notes, err := process.Run(patience, f.binary, "consume", f.topicOf(table), "-b", f.broker, "--registry", "http://"+f.registry)
	if err != nil && !strings.Contains(notes, "no topic") && !strings.Contains(notes, "not exist") {
		fail(testbed, "consuming %s: %v\n%s", table, err, notes)
	}
	return out
}

// client runs a command that reads from the broker.
func (f *fanOut) client(args ...string) (out, notes string) {
	out, notes, err := process.Run(patience, f.binary, append(args, "-b", f.broker, "--registry", "http://"+f.registry)...)
	if err != nil {
		fail(testbed, "%v: %v\n%s", args, err, notes)
	}
	return out, notes
}
