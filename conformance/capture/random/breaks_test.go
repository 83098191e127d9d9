package random

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestRandomBreaks takes a table through changes that its topic lacks, and through gaps in what its sinks read. A finding excuses nothing:
//
//  1. After each step, each sink, a view and captured() equal the table, or are visibly paused or incomplete. A sink also has the rows
//     that it keeps on purpose, and those of another writer.
//  2. After the printed remedies, all are right, and none is paused or incomplete.
//  3. A harmless step pauses nothing.
func TestRandomBreaks(t *testing.T) {
	testrun.NeedsLong(t)
	first, seeds := testrun.Seed(t), setting(t, "SEEDS", 25)
	site := newSite(t)
	for _, product := range []mysqlserver.Product{postgreSQL, mysqlserver.MariaDB} {
		for seed := first; seed < first+uint64(seeds); seed++ {
			k := pipelineKind{from: product, to: postgreSQL, avro: seed%3 == 0}
			site.run(t, fmt.Sprint(product, "/", seed), k, seed, func(p *pipeline) { (&history{fanOut: &fanOut{pipeline: p}}).run(t) })
		}
	}
}

// history is the table a with the columns id and n, and its copies. No id is used twice.
type history struct {
	*fanOut
	copies     []*sinkTable
	partitions []int    // of the table, by the upper bounds of their ids; the last one gets the new rows
	dropped    []string // the ids in dropped partitions
	truncated  []string // the ids that TRUNCATE has removed
}

// sinkTable is the table of a JDBC sink.
type sinkTable struct {
	name               string
	deletes, truncates bool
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
}

func (h *history) run(t *testing.T) {
	defer h.deleteSinks()
	h.ordered = h.random.IntN(3) > 0
	if h.random.IntN(2) == 0 {
		h.partitions = []int{4, 8, 1 << 20}
	}
	h.create()
	for range 12 {
		h.insert()
	}
	settings := []string{"skipped.operations=t", "schema.change.handling.mode=" + pick(h.random, "snapshot", "snapshot", "warn"),
		"topic.creation.default.partitions=" + map[bool]string{true: "1", false: "3"}[h.ordered]}
	if h.source.isPostgres() {
		settings = append(settings, "publish.via.partition.root=true")
	}
	h.startSource("a", settings...)
	h.addSink(&sinkTable{name: "mirror", deletes: true, truncates: true})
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
	for _, i := range h.random.Perm(len(steps))[:4] {
		h.steps = append(h.steps, "-- "+steps[i].name)
		steps[i].do(h)
		h.awaitReaction()
		h.awaitHonesty(steps[i].harmless)
		t.Logf("%s: %q", steps[i].name, h.followRemedies())
		h.write()
		h.followRemedies()
	}
}

func (h *history) create() {
	const table = "CREATE TABLE a (id int PRIMARY KEY, n bigint)"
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

func (h *history) insert() { h.exec("INSERT INTO a (id, n) VALUES (%d, %[1]d)", h.next()) }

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
	h.createJDBCSink(c.name, c.name, fmt.Sprintf("insert.mode=upsert primary.key.mode=record_key delete.enabled=%t truncate.enabled=%t",
		c.deletes, c.truncates), "a")
}

func (h *history) viewName() string { return h.name + "_view" }
func (h *history) query() string    { return "select id, n from captured(" + h.topicOf("a") + ")" }

func (h *history) truncate() {
	h.truncated = append(h.truncated, h.ids()...)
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
		c.keeps = append(c.keeps, gone...)
	}
}

func (h *history) replace() {
	h.exec("DROP TABLE a")
	h.create()
	h.awaitReaction() // PostgreSQL's connector must publish the new table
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
	h.must("connect", "stop", connector)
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
	h.must("connect", "resume", h.name+"-mirror")
}

func (h *history) resetSource() {
	h.stop(h.name)
	h.exec("DELETE FROM a WHERE id = %s", pick(h.random, h.ids()...))
	if status, answer := h.worker.call("DELETE", "/connectors/"+h.name+"/offsets", nil); status != http.StatusOK {
		fail(testbed, "resetting the offsets: %s", answer)
	}
	h.must("connect", "resume", h.name)
}

func (h *history) crash() {
	time.Sleep(time.Duration(h.random.IntN(4000)) * time.Millisecond) // so that it meets the break, the snapshot or the comparison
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

func (h *history) verdicts() (all []verdict) {
	for _, c := range h.copies {
		all = append(all, h.judgeSink(c))
	}
	view := h.judgeQuery("view", "select id, n from table("+h.viewName()+")")
	view.says = strings.Join(h.worker.explain(h.viewName()).Findings, " ")
	return append(all, view, h.judgeQuery("captured", h.query()))
}

// awaitHonesty waits until no copy is wrong without saying so. It follows no remedy, which could also correct such a copy.
func (h *history) awaitHonesty(harmless bool) {
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		all := h.verdicts()
		at := slices.IndexFunc(all, func(v verdict) bool { return v.wrong != "" && v.says == "" || harmless && v.says != "" })
		if at < 0 {
			return
		}
		if time.Now().After(deadline) {
			fail(equal, "the copy %s %s, and says %q", all[at].name, all[at].wrong, all[at].says)
		}
	}
}

var printedCommand = regexp.MustCompile("`millrace ((?:capture|connect) [^`]+)`")

// followRemedies returns the commands that it has run until all copies were right.
func (h *history) followRemedies() (commands []string) {
	for deadline := time.Now().Add(2 * patience); ; time.Sleep(time.Second) {
		all := slices.DeleteFunc(h.verdicts(), func(v verdict) bool { return v.wrong == "" && v.says == "" })
		if len(all) == 0 {
			return commands
		}
		if time.Now().After(deadline) {
			fail(equal, "after the remedies, the copy %s %s, and says %q", all[0].name, all[0].wrong, all[0].says)
		}
		if at := slices.IndexFunc(all, func(v verdict) bool { return v.says != "" }); at >= 0 {
			commands = append(commands, h.remedy(all[at])...)
			time.Sleep(3 * time.Second) // the source and the view look at intervals
		}
	}
}

// remedy runs the commands that a copy has printed.
func (h *history) remedy(v verdict) (commands []string) {
	for _, m := range printedCommand.FindAllStringSubmatch(v.says, -1) {
		commands = append(commands, m[1])
	}
	switch {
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
	return commands
}
