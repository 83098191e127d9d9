package random

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// TestRandomBreaks takes a table through changes that its topic lacks, gaps in what its sinks read, replays, and changes of settings.
// A finding excuses nothing:
//
//  1. After each step, each sink, a view and captured() equal the table, or are visibly paused or incomplete. A sink also has the rows
//     that it keeps on purpose, and those of another writer.
//  2. After the printed remedies, all are right, and none is paused or incomplete.
//  3. A harmless step needs no remedy. Neither do the extra rows of an exclusive sink that has never kept any.
//  4. The topic has no masked value.
func TestRandomBreaks(t *testing.T) {
	testrun.NeedsLong(t)
	first, seeds := testrun.Seed(t), setting(t, "SEEDS", 25)
	shared, postgres := startCluster(t, node.Binary), install(t, 15)
	// A seed mostly waits, so several run side by side. A worker has exactly-once delivery for even seeds, so the lanes come in pairs.
	lanes := min(seeds, (setting(t, "LANES", 8)+1)/2*2)
	var all sync.WaitGroup
	for lane := range lanes {
		s := newOwnSite(t, shared, postgres, "")
		all.Go(func() {
			for i := lane; i < seeds; i += lanes {
				s.runHistory(t, postgreSQL, first+uint64(i), nil)
				if i%3 == 0 {
					s.runHistory(t, mysqlserver.MariaDB, first+uint64(i), nil)
				}
			}
		})
	}
	all.Wait()
}

// TestPlantedBreaks takes a protection out of the binary, and expects that a history with certain steps notices it. It must pass
// without the bug.
func TestPlantedBreaks(t *testing.T) {
	testrun.NeedsLong(t)
	shared, postgres := startCluster(t, plantedBinary), install(t, 15)
	var all sync.WaitGroup
	for bug, c := range map[string]struct {
		steps []string
		says  string
	}{
		"no-breaks":       {[]string{"truncate, and load"}, `extra ids \[\d.*, and says ""`},
		"prunes-archives": {[]string{"drop a partition", "truncate, and load"}, `the copy mirror lacks \[\d`},
		"forgets-masks":   {[]string{"rename the masked column, and reset the source"}, "has the masked value"},
		"replays-alone":   {[]string{"replay a dead letter"}, `and says ""`},
	} {
		with, without := newOwnSite(t, shared, postgres, bug), newOwnSite(t, shared, postgres, "")
		with.expected = regexp.MustCompile(c.says)
		all.Go(func() { with.runHistory(t, postgreSQL, 1, c.steps) })
		all.Go(func() { without.runHistory(t, postgreSQL, 1, c.steps) })
	}
	all.Wait()
}

// newOwnSite returns a site that shares only the broker, so that it can kill its worker, and drop the slots of its former pipelines.
func newOwnSite(t *testing.T, shared *cluster, postgres *installation, planted string) *site {
	own := postgres.startServer(t)
	t.Cleanup(func() { own.stop(syscall.SIGQUIT) })
	return &site{lane: &lane{cluster: shared, t: t, planted: planted}, own: own, servers: map[mysqlserver.Product]*mysqlserver.Server{}}
}

// runHistory draws the steps, unless they are given. Given steps get a partitioned table and an exclusive sink.
func (s *site) runHistory(t *testing.T, product mysqlserver.Product, seed uint64, steps []string) {
	k := pipelineKind{from: product, to: postgreSQL, avro: seed%4 == 3}
	s.run(t, path.Join(s.planted, string(product), fmt.Sprint(seed)), k, seed, func(p *pipeline) {
		(&history{fanOut: &fanOut{pipeline: p}, given: steps}).run()
	})
}

// history is the table a with the columns id, n and a masked one, and its copies. No id is used twice.
type history struct {
	*fanOut
	given      []string // the names of its steps; nil: it draws them
	copies     []*sinkTable
	partitions []int    // of the table, by the upper bounds of their ids; the last one gets the new rows
	dropped    []string // the ids in dropped partitions
	masked     []string // the columns that the source's setting names
	removed    bool     // a step may have removed rows
	mode       string   // schema.change.handling.mode
}

// sinkTable is the table of a JDBC sink.
type sinkTable struct {
	name               string
	deletes, truncates bool
	exclusive          bool
	prunes             bool     // it is exclusive, and has had no reason to keep rows, so it must not be paused for extra ones
	keeps              []string // the ids that it must have although the source lacks them
}

// breakStep is an event in a history.
type breakStep struct {
	name     string
	do       func(*history)
	harmless bool
	// ordered steps need a topic with one partition. With several, SQL cannot tell that a snapshot has made up for deleted records.
	ordered, partitioned, onlyPostgres bool
}

var breakSteps = []breakStep{
	{name: "truncate, and stay quiet", do: (*history).truncate},
	{name: "truncate, and load", do: func(h *history) { h.truncate(); h.write() }},
	{name: "drop a partition", do: (*history).dropPartition, partitioned: true},
	{name: "convert the values", do: func(h *history) { h.exec("ALTER TABLE a ALTER n TYPE bigint USING n + 1000") }, onlyPostgres: true},
	{name: "add a column", harmless: true, do: func(h *history) { h.exec("ALTER TABLE a ADD %s int NOT NULL DEFAULT 1", h.newName()); h.write() }},
	{name: "replace the table", do: (*history).replace},
	{name: "delete the topic", do: (*history).deleteTopic},
	{name: "add a sink late", do: (*history).addLateSink, ordered: true},
	{name: "lose unread records", do: (*history).loseUnread, ordered: true},
	{name: "reset the source", do: (*history).resetSource},
	{name: "truncate, and crash", do: func(h *history) { h.truncate(); h.write(); h.crash() }},
	{name: "replay a dead letter", do: (*history).replay, harmless: true},
	{name: "keep the rows of one truncation", do: (*history).keepTruncated},
	{name: "change the mode", do: (*history).changeMode, harmless: true},
	{name: "leave the include list for a while", do: (*history).leaveIncludeList},
	{name: "rename the masked column, and reset the source", do: (*history).renameMasked},
	{name: "copy the masked column", do: (*history).copyMasked, harmless: true},
	{name: "rewrite a partition", do: (*history).rewritePartition, harmless: true, partitioned: true},
}

func (h *history) run() {
	defer h.deleteSinks()
	h.dropFormerSchemas()
	h.ordered = h.random.IntN(3) > 0
	if h.random.IntN(2) == 0 || h.given != nil {
		h.partitions = []int{4, 8, 1 << 20}
	}
	h.create()
	h.exec("CREATE TABLE tick (id int PRIMARY KEY)")
	for range 12 {
		h.insert()
	}
	h.mode, h.masked = pick(h.random, "snapshot", "snapshot", "warn"), []string{"secret"}
	settings := []string{"skipped.operations=t", "schema.change.handling.mode=" + h.mode, h.maskSetting(),
		"topic.creation.default.partitions=" + map[bool]string{true: "1", false: "3"}[h.ordered]}
	if h.source.isPostgres() {
		settings = append(settings, "publish.via.partition.root=true")
	}
	h.startSource("a,tick*", settings...)
	exclusive := h.random.IntN(2) == 0 || h.given != nil
	h.addSink(&sinkTable{name: "mirror", deletes: true, truncates: true, exclusive: exclusive, prunes: exclusive})
	h.addSink(&sinkTable{name: "archive"})
	shared := &sinkTable{name: "shared", deletes: true, truncates: h.random.IntN(2) == 0}
	h.addSink(shared)
	h.await("the sinks have the rows", func() bool {
		return !slices.ContainsFunc(h.copies, func(c *sinkTable) bool { return h.judgeSink(c).wrong != "" })
	})
	h.execOn(h.sink, "INSERT INTO shared (id, n) VALUES (-1, -1)")
	shared.keeps = []string{"-1"}
	h.sinks = append(h.sinks, h.viewName())
	h.must("view", "create", h.viewName(), "--key", "id", "--every", "1s", h.query(), "-b", h.broker, "--registry", "http://"+h.registry)

	steps := slices.DeleteFunc(slices.Clone(breakSteps), func(s breakStep) bool {
		return s.ordered && !h.ordered || s.partitioned && h.partitions == nil || s.onlyPostgres && !h.source.isPostgres()
	})
	h.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	steps = steps[:3]
	if h.given != nil {
		steps = nil
		for _, name := range h.given {
			steps = append(steps, breakSteps[slices.IndexFunc(breakSteps, func(s breakStep) bool { return s.name == name })])
		}
	}
	for _, step := range steps {
		h.steps = append(h.steps, "-- "+step.name)
		h.removed = h.removed || !step.harmless
		step.do(h)
		if step.harmless { // otherwise a copy is wrong until the source has reacted
			h.awaitListing()
		}
		h.awaitHonesty(step.harmless)
		h.followRemedies(step.harmless)
		h.write()
		h.followRemedies(step.harmless)
	}
	h.checkMask()
}

func (h *history) create() {
	const table = "CREATE TABLE a (id int PRIMARY KEY, n bigint, secret varchar(20))"
	h.secret = "secret"
	if h.partitions == nil {
		h.exec(table)
		return
	}
	var parts []string
	from := 0
	for _, to := range h.partitions {
		if h.source.isPostgres() {
			parts = append(parts, fmt.Sprintf("CREATE TABLE p%d PARTITION OF a FOR VALUES FROM (%d) TO (%[1]d)", to, from))
		} else {
			parts = append(parts, fmt.Sprintf("PARTITION p%d VALUES LESS THAN (%[1]d)", to))
		}
		from = to
	}
	if h.source.isPostgres() {
		h.exec(table+" PARTITION BY RANGE (id); %s", strings.Join(parts, "; "))
	} else {
		h.exec(table+" PARTITION BY RANGE (id) (%s)", strings.Join(parts, ", "))
	}
}

func (h *history) insert() {
	h.exec("INSERT INTO a (id, n, %s) VALUES (%d, %[2]d, '%s')", h.secret, h.next(), secretValue)
}

func (h *history) ids() []string { return idsOf(h.sourceRows("a")) }

func (h *history) write() {
	for range 4 {
		h.insert()
	}
	h.exec("UPDATE a SET n = n + 1 WHERE id = %s", pick(h.random, h.ids()...))
	h.exec("DELETE FROM a WHERE id = %s", pick(h.random, h.ids()...))
}

func (h *history) addSink(c *sinkTable) {
	h.copies = append(h.copies, c)
	h.createJDBCSink(c.name, c.name, fmt.Sprintf("insert.mode=upsert primary.key.mode=record_key delete.enabled=%t truncate.enabled=%t "+
		"tables.exclusive=%t", c.deletes, c.truncates, c.exclusive), "a")
}

func (h *history) viewName() string { return h.name + "_view" }
func (h *history) query() string    { return "select id, n from captured(" + h.topicOf("a") + ")" }

func (h *history) truncate() {
	for _, c := range h.copies {
		if !c.truncates {
			c.keeps = append(c.keeps, h.ids()...)
		}
	}
	h.exec("TRUNCATE TABLE a")
}

func (h *history) dropPartition() {
	before := h.ids()
	if h.source.isPostgres() {
		h.exec("DROP TABLE p%d", h.partitions[0])
	} else {
		h.exec("ALTER TABLE a DROP PARTITION p%d", h.partitions[0])
	}
	h.partitions = h.partitions[1:]
	gone := without(before, h.ids())
	h.dropped = append(h.dropped, gone...)
	for _, c := range h.copies {
		c.keeps, c.prunes = append(c.keeps, gone...), false
	}
}

func (h *history) replace() {
	h.exec("DROP TABLE a")
	h.create()
	h.awaitListing() // PostgreSQL's connector must publish the new table
	h.write()
}

func (h *history) deleteTopic() {
	h.onTopic("delete")
	h.write()
}

func (h *history) trim() { h.onTopic("trim", "--before", "end") }

func (h *history) onTopic(verb string, flags ...string) {
	if _, notes, err := process.Run(patience, h.binary, append([]string{"topic", verb, h.topicOf("a"), "--yes", "-b", h.broker}, flags...)...); err != nil {
		fail(testbed, "topic %s: %v\n%s", verb, err, notes)
	}
}

// stop returns when the connector has no task.
func (h *history) stop(connector string) {
	h.request("PUT", connector, "stop", nil)
	h.await(connector+" has stopped", func() bool {
		_, status := h.worker.call("GET", "/connectors/"+connector+"/status", nil)
		return strings.Contains(status, `"STOPPED"`) && strings.Contains(status, `"tasks":[]`)
	})
}

func (h *history) addLateSink() {
	h.trim()
	h.addSink(&sinkTable{name: "late", deletes: true, truncates: true})
	h.insert()
}

func (h *history) loseUnread() {
	h.stop(h.name + "-mirror")
	h.exec("DELETE FROM a WHERE id = %s", pick(h.random, h.ids()...))
	h.write()
	h.await("the other sinks have the changes", func() bool {
		return !slices.ContainsFunc(h.copies[1:], func(c *sinkTable) bool { return h.judgeSink(c).wrong != "" })
	})
	h.trim()
	h.insert()
	h.request("PUT", h.name+"-mirror", "resume", nil)
}

func (h *history) resetSource() {
	h.stop(h.name)
	h.exec("DELETE FROM a WHERE id = %s", pick(h.random, h.ids()...))
	h.request("DELETE", h.name, "offsets", nil)
	h.request("PUT", h.name, "resume", nil)
}

// request is cheaper than a command.
func (h *history) request(method, connector, resource string, settings map[string]string) {
	h.steps = append(h.steps, fmt.Sprint(method, " ", connector, "/", resource, " ", settings))
	if status, answer := h.worker.call(method, "/connectors/"+connector+"/"+resource, settings); status/100 != 2 {
		fail(testbed, "%s %s of %s: %s", method, resource, connector, answer)
	}
}

// set changes the settings of a connector, and returns when its former task has ended.
func (h *history) set(connector string, settings ...string) {
	changed := map[string]string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		changed[key] = value
	}
	h.stop(connector)
	h.request("PATCH", connector, "config", changed)
	h.request("PUT", connector, "resume", nil)
}

// replay lets a sink's table refuse one change of a row, and replays it after a later one.
func (h *history) replay() {
	sink, id := h.name+"-archive", pick(h.random, h.ids()...)
	h.set(sink, "errors.tolerance=all", "errors.deadletterqueue.topic.name="+sink, "errors.deadletterqueue.topic.replication.factor=1")
	h.execOn(h.sink, "ALTER TABLE archive ADD CONSTRAINT picky CHECK (n >= 0)")
	h.exec("UPDATE a SET n = -n WHERE id = %s", id)
	h.await("the sink has a dead letter", func() bool {
		return strings.Contains(strings.Join(h.worker.explain(sink).Findings, " "), "because errors.tolerance=all")
	})
	h.exec("UPDATE a SET n = 1 - n WHERE id = %s", id)
	h.await("the sink has the later change", func() bool { return h.judgeSink(h.copies[1]).wrong == "" })
	h.execOn(h.sink, "ALTER TABLE archive DROP CONSTRAINT picky")
	h.must("connect", "replay", sink)
}

// keepTruncated turns truncate.enabled off for one truncation. Turning it on again must not delete those rows.
func (h *history) keepTruncated() {
	mirror := h.copies[0]
	h.set(h.name+"-mirror", "truncate.enabled=false")
	mirror.truncates, mirror.prunes = false, false
	h.truncate()
	h.write()
	h.awaitHonesty(false)
	h.set(h.name+"-mirror", "truncate.enabled=true")
	mirror.truncates = true
	h.await("the sink is paused for the rows that it has kept", func() bool { return len(h.pausesOf(h.name+"-mirror")) > 0 })
}

func (h *history) changeMode() {
	h.mode = map[string]string{"snapshot": "warn", "warn": "snapshot"}[h.mode]
	h.set(h.name, "schema.change.handling.mode="+h.mode)
}

func (h *history) leaveIncludeList() {
	h.set(h.name, "table.include.list="+h.name+`\.tick.*`, "table.required.list=")
	h.awaitListing()
	h.write()
	if !h.source.isPostgres() {
		h.exec("INSERT INTO tick VALUES (1)")
		h.await("the source has passed the changes", func() bool {
			_, topics := h.worker.call("GET", "/connectors/"+h.name+"/topics", nil)
			return strings.Contains(topics, h.topicOf("tick"))
		})
	}
	h.set(h.name, "table.include.list="+h.name+`\.(a|tick.*)`)
}

func (h *history) maskSetting() string {
	return `column.mask.with.4.chars=.*\.(` + strings.Join(h.masked, "|") + ")"
}

func (h *history) renameMasked() {
	name := h.newName()
	h.exec("ALTER TABLE a RENAME COLUMN %s TO %s", h.secret, name)
	h.secret = name
	h.awaitListing()
	h.insert()
	h.awaitLastRow()
	h.resetSource()
	h.insert()
	h.confirmMask(name)
}

func (h *history) copyMasked() {
	name := h.newName()
	h.exec("ALTER TABLE a ADD %s varchar(20); UPDATE a SET %[1]s = %s", name, h.secret)
	h.insert()
	h.confirmMask(name)
}

// confirmMask adds a column to the setting, as the source's finding advises, once the topic has had its values.
func (h *history) confirmMask(column string) {
	h.awaitLastRow()
	h.checkMask()
	h.masked = append(h.masked, column)
	h.set(h.name, h.maskSetting())
}

func (h *history) awaitLastRow() {
	h.await("the topic has the last row", func() bool {
		out, _, _ := process.Run(patience, h.binary, "sql", fmt.Sprintf("%s with (history = 'partial') where id = %d", h.query(), h.counter),
			"-o", "json", "-b", h.broker, "--registry", "http://"+h.registry)
		return strings.HasPrefix(out, "{")
	})
}

func (h *history) checkMask() {
	if topics := h.topicsWithSecret(); topics != nil {
		fail(equal, "%s has the masked value", topics[0])
	}
}

// rewritePartition takes the last one, which has rows.
func (h *history) rewritePartition() {
	last := h.partitions[len(h.partitions)-1]
	if h.source.isPostgres() {
		h.awaitListing() // the source tells VACUUM FULL from TRUNCATE by rows that are older than its last listing
		h.exec("VACUUM FULL p%d", last)
	} else {
		h.exec("ALTER TABLE a REBUILD PARTITION p%d", last)
	}
}

// awaitListing returns when PostgreSQL's connector has polled the catalog, which shows in that it has published a new table.
// MySQL's finds all DDL in the binlog, before the changes that follow it.
func (h *history) awaitListing() {
	if !h.source.isPostgres() {
		return
	}
	tick := "tick" + h.newName()
	h.exec("CREATE TABLE %s (id int PRIMARY KEY)", tick)
	h.await("the source has listed the tables", func() bool {
		found, err := h.source.run("SELECT 1 FROM pg_publication_rel WHERE prrelid = '" + tick + "'::regclass")
		check(err)
		return len(found) > 0
	})
}

// dropFormerSchemas keeps the catalog small, which each poll of the source reads.
func (h *history) dropFormerSchemas() {
	drops, err := h.sink.run(fmt.Sprintf(`SELECT 'DROP SCHEMA ' || nspname || ' CASCADE' FROM pg_namespace
		WHERE nspname ~ '^m\d' AND nspname NOT IN ('%s', '%[1]scopy') UNION ALL SELECT 'DROP PUBLICATION ' || pubname FROM pg_publication`, h.name))
	check(err)
	for _, drop := range drops {
		h.execOn(h.sink, "%s", drop)
	}
}

func (h *history) crash() {
	switch h.random.IntN(3) { // so that it meets the break, the snapshot or the comparison
	case 1:
		h.awaitListing()
	case 2:
		h.await("the query has reacted", func() bool { return !h.judgeQuery("captured", h.query()).isSilent() })
	}
	h.worker.Kill()
	h.worker.start()
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}

// verdict says what is wrong with a copy, and what it says about its pause or its incompleteness. Either may be "".
type verdict struct {
	name, wrong, says string
	sink              *sinkTable
	extra             []string // the ids that a sink should not have
}

func (v verdict) isSilent() bool { return v.wrong != "" && v.says == "" }

func (h *history) judgeSink(c *sinkTable) verdict {
	v := verdict{name: c.name, sink: c, says: strings.Join(h.pausesOf(h.name+"-"+c.name), " ")}
	got, _ := rowsIn(h.sink, c.name) // the table may not exist yet
	want := h.sourceRows("a")
	if c.deletes {
		v.extra = without(idsOf(got), slices.Concat(idsOf(want), c.keeps, h.dropped))
	}
	if lacked := slices.Concat(without(want, got), without(c.keeps, idsOf(got))); len(lacked)+len(v.extra) > 0 {
		v.wrong = fmt.Sprintf("lacks %v, and has the extra ids %v", lacked, v.extra)
	}
	return v
}

// judgeQuery also takes an answer that is incomplete.
func (h *history) judgeQuery(name, query string) verdict {
	v := verdict{name: name}
	out, notes, err := process.Run(patience, h.binary, "sql", query, "-o", "json", "-b", h.broker, "--registry", "http://"+h.registry)
	if err != nil {
		v.says = notes
	}
	var got []string
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "{") { // an incomplete answer also has its reason
			got = append(got, rowOfJSON(line))
		}
	}
	slices.Sort(got)
	if want := h.sourceRows("a"); !slices.Equal(got, want) {
		v.wrong = fmt.Sprintf("has %v, and the source %v", got, want)
	}
	return v
}

// find returns the first verdict that meets a condition. It judges the sinks first, because a query costs more.
func (h *history) find(meets func(verdict) bool) (verdict, bool) {
	for _, c := range h.copies {
		if v := h.judgeSink(c); meets(v) {
			return v, true
		}
	}
	if v := h.judgeQuery("captured", h.query()); meets(v) {
		return v, true
	}
	v := h.judgeQuery("view", "select id, n from table("+h.viewName()+")")
	v.says = strings.Join(h.worker.explain(h.viewName()).Findings, " ")
	return v, meets(v)
}

// awaitNone returns when no verdict meets a condition. It passes each one that does to a function.
func (h *history) awaitNone(meets func(verdict) bool, take func(verdict), when string) {
	deadline := time.Now().Add(patience)
	for pauses := retry.Between(200*time.Millisecond, 2*time.Second); ; time.Sleep(pauses.Next()) {
		v, found := h.find(meets)
		if !found {
			return
		}
		if time.Now().After(deadline) {
			fail(equal, "%s, the copy %s %s, and says %q", when, v.name, v.wrong, v.says)
		}
		take(v)
	}
}

// awaitHonesty waits until no copy is wrong without saying so. It follows no remedy, which could also correct such a copy.
func (h *history) awaitHonesty(harmless bool) {
	h.awaitNone(func(v verdict) bool { return v.isSilent() || harmless && v.says != "" && !h.isLatePause(v) }, func(verdict) {}, "after the step")
}

var printedCommand = regexp.MustCompile("`millrace ((?:capture|connect) [^`]+)`")

// followRemedies runs the printed commands until all copies are right. It repeats a remedy only if that has had time to work.
func (h *history) followRemedies(harmless bool) {
	const repeatAfter = 15 * time.Second
	followed := map[string]time.Time{}
	isDue := func(v verdict) bool { return v.says != "" && time.Since(followed[v.name+v.says]) > repeatAfter }
	h.awaitNone(func(v verdict) bool { return v.wrong != "" || v.says != "" }, func(v verdict) {
		if !isDue(v) { // this copy may wait for the remedy of another
			v, _ = h.find(isDue)
		}
		if !isDue(v) {
			return
		}
		if harmless && !h.isLatePause(v) {
			fail(equal, "after a harmless step, the copy %s says %q", v.name, v.says)
		}
		h.remedy(v)
		followed[v.name+v.says] = time.Now()
	}, "after the remedies")
}

// isLatePause reports whether a sink may be paused for an earlier step. One whose only extra rows are those that it keeps is right
// before its comparison has ended, so the next step does not wait for that.
func (h *history) isLatePause(v verdict) bool {
	return h.removed && strings.Contains(v.says, "may have missed their deletions") && len(v.sink.keeps)+len(h.dropped) > 0
}

// remedy runs the commands that a copy has printed.
func (h *history) remedy(v verdict) {
	var commands []string
	for _, m := range printedCommand.FindAllStringSubmatch(v.says, -1) {
		commands = append(commands, m[1])
	}
	switch {
	case strings.Contains(v.says, "may have missed their deletions") && v.sink.prunes:
		fail(equal, "the exclusive sink says %q", v.says)
	case strings.Contains(v.says, "may have missed their deletions") && len(v.sink.keeps) == 0:
		commands = commands[1:2]
	case strings.Contains(v.says, "may have missed their deletions"): // only the user can tell the rows to keep
		for _, id := range v.extra {
			h.execOn(h.sink, "DELETE FROM %s WHERE id = %s", v.name, id)
		}
		commands = commands[:1]
	case strings.Contains(v.says, "connect reset"):
		h.stop(h.viewName())
		h.worker.call("DELETE", "/connectors/"+h.viewName()+"/offsets", nil)
		h.must("connect", "set", h.viewName(), "topic.adopt=true") // it may have no rows
		commands = commands[2:3]
	case slices.Contains(commands, "capture copy"):
		commands = []string{"capture copy " + h.name + ".a --name " + h.name}
	default:
		commands = commands[:min(1, len(commands))]
	}
	for _, command := range commands {
		h.must(strings.Fields(command)...)
	}
}
