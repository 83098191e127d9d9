package incremental_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
)

// epoch is the time at which the records of the tests begin.
var epoch = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// world is a cluster whose topics are written before a view starts. A view gets the records one part after the other, and the rerun that
// it is compared with reads up to the same offsets.
type world struct {
	testing.TB
	cluster *kafkatest.Cluster
	client  *kgo.Client
	history []event
	ends    map[string][]int64 // by topic and partition
	written int
	types   map[string]plan.Inferred
}

type event struct {
	topic string
	scan.Record
}

func newWorld(t testing.TB) *world {
	c := kafkatest.Start(t)
	return &world{TB: t, cluster: c, client: c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0)),
		ends: make(map[string][]int64), types: make(map[string]plan.Inferred)}
}

func (w *world) topic(name string, partitions int) {
	w.cluster.CreateTopic(name, int32(partitions), "retention.ms", "-1")
	w.ends[name] = make([]int64, partitions)
}

// add appends a record to the history. An empty key or value is null.
func (w *world) add(topic string, partition int, at time.Time, key, value string, headers ...record.RecordHeader) {
	orNull := func(s string) []byte {
		if s == "" {
			return nil
		}
		return []byte(s)
	}
	r := record.Record{Offset: w.ends[topic][partition], Timestamp: at.UnixMilli(), Key: orNull(key), Value: orNull(value), Headers: headers}
	w.ends[topic][partition]++
	w.history = append(w.history, event{topic, scan.Record{Record: r, Partition: int32(partition)}})
}

// write produces the records that were added since the last call.
func (w *world) write() {
	w.Helper()
	var all []*kgo.Record
	for _, e := range w.history[w.written:] {
		r := &kgo.Record{Topic: e.topic, Partition: e.Partition, Key: e.Key, Value: e.Value, Timestamp: time.UnixMilli(e.Timestamp)}
		for _, h := range e.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		all = append(all, r)
	}
	if w.written = len(w.history); len(all) > 0 {
		if err := w.client.ProduceSync(w.Context(), all...).FirstErr(); err != nil {
			w.Fatal(err)
		}
	}
}

func (w *world) config(now time.Time) query.Config {
	return query.Config{Client: w.client, LeaderTimeout: time.Minute, Strict: true, Inferred: w.types, Now: now}
}

func (w *world) prepare(statement string) *query.Query {
	w.Helper()
	w.write()
	q, err := query.Prepare(w.Context(), w.config(epoch), statement)
	if err != nil {
		w.Fatalf("%s: %v", statement, err)
	}
	return q
}

// view drives an engine as a task does, and keeps what that would write.
type view struct {
	*world
	*incremental.Engine
	statement string
	query     *query.Query
	options   incremental.Options
	lanes     int

	now     time.Time
	next    int // in the history
	rows    map[string]shownRow
	state   map[string][]byte
	skipped []*incremental.BadRecord
}

// shownRow is a row of the result by its exact text.
type shownRow struct {
	key   string // the same for rows that differ only in the spelling of equal values
	count int
}

// follow starts a view, which is stored if it can be.
func (w *world) follow(statement string, out incremental.Output) *view {
	w.Helper()
	v := &view{world: w, statement: statement, query: w.prepare(statement), now: epoch, rows: make(map[string]shownRow), state: make(map[string][]byte)}
	class, err := incremental.Classify(v.query.Plan(), out)
	if err != nil {
		w.Fatalf("%s: %v", statement, err)
	}
	v.options = incremental.Options{Output: out, Stored: class.Kind == incremental.Stored}
	v.start()
	return v
}

func (v *view) fatalf(format string, args ...any) {
	v.Helper()
	v.Fatalf("%s\nafter %d records: %s", v.statement, v.next, fmt.Sprintf(format, args...))
}

// start makes a new engine without state.
func (v *view) start() {
	v.Helper()
	feed, err := v.query.Feed(v.Context(), v.lanes)
	if v.options.Now = v.now; err == nil {
		v.Engine, err = incremental.New(feed, v.options)
	}
	if err != nil {
		v.fatalf("%v", err)
	}
}

// push hands on the records up to an index of the history, and skips the bad ones.
func (v *view) push(until int) {
	v.Helper()
	v.pushRoles(v.history[v.next:until], func(incremental.Role) bool { return true })
	v.next = until
}

func (v *view) pushAll() { v.push(len(v.history)) }

func (v *view) pushRoles(events []event, wanted func(incremental.Role) bool) {
	v.Helper()
	for len(events) > 0 {
		var records []scan.Record
		topic := events[0].topic
		for ; len(events) > 0 && events[0].topic == topic; events = events[1:] {
			records = append(records, events[0].Record)
		}
		for input, in := range v.Class().Inputs {
			for rest := records; in.Topic == topic && wanted(in.Role) && len(rest) > 0; {
				taken, err := v.Push(input, rest)
				if bad, isBad := errors.AsType[*incremental.BadRecord](err); isBad {
					v.skipped, taken = append(v.skipped, bad), taken+1
				} else if err != nil {
					v.fatalf("%v", err)
				}
				rest = rest[taken:]
			}
		}
	}
}

func (v *view) partitions() (all []incremental.Partition) {
	for input, in := range v.Class().Inputs {
		for partition := range v.ends[in.Topic] {
			all = append(all, incremental.Partition{Input: input, Number: int32(partition), AtEnd: true})
		}
	}
	return all
}

func textOf(row []plan.Value) (text, key string) {
	var texts []string
	var keys []byte
	for _, value := range row {
		texts, keys = append(texts, string(value.AppendJSON(nil))), value.AppendKey(keys)
	}
	return strings.ReplaceAll(strings.Join(texts, " "), `"`, ""), string(keys)
}

// stepInto ends a step, and applies it to some rows. It returns the error of a step that is blocked.
func (v *view) stepInto(rows map[string]shownRow) *incremental.Blocked {
	v.Helper()
	step, err := v.Step(v.now, v.partitions())
	if blocked, is := errors.AsType[*incremental.Blocked](err); is {
		return blocked
	} else if err != nil {
		v.fatalf("%v", err)
	}
	for c := range step.Changes {
		text, key := textOf(c.Row)
		count := rows[text].count + c.Weight
		if rows[text] = (shownRow{key, count}); count == 0 {
			delete(rows, text)
		}
		if count < 0 || c.Weight < 0 && v.Class().Appends {
			v.fatalf("the row %s is retracted", text)
		}
	}
	for _, e := range step.Entries {
		if _, has := v.state[string(e.Key)]; e.Value == nil && !has {
			v.fatalf("the entry %q is deleted, and is not there", e.Key)
		}
		if v.state[string(e.Key)] = slices.Clone(e.Value); e.Value == nil {
			delete(v.state, string(e.Key))
		}
	}
	if step.Count != int64(len(v.state)) {
		v.fatalf("the state has %d entries, and the step counts %d", len(v.state), step.Count)
	}
	return nil
}

func (v *view) step() *incremental.Blocked {
	v.Helper()
	return v.stepInto(v.rows)
}

// restart replaces a stored engine after a step that was not blocked. It returns the rows of the new engine's first step.
func (v *view) restart() map[string]shownRow {
	v.Helper()
	count, checksum := v.Digest()
	v.start()
	for key, value := range v.state {
		if err := v.Load(incremental.Entry{Key: []byte(key), Value: value}); err != nil {
			v.fatalf("loading %q: %v", key, err)
		}
	}
	if loaded, sum := v.Digest(); loaded != count || sum != checksum {
		v.fatalf("loaded %d entries with the checksum %x, want %d with %x", loaded, sum, count, checksum)
	}
	v.pushRoles(v.history[:v.next], func(role incremental.Role) bool { return role != incremental.Stream })
	open := make(map[string]shownRow)
	if blocked := v.stepInto(open); blocked != nil {
		v.fatalf("after a restart: %v", blocked)
	}
	if v.Class().Appends {
		return open
	}
	closed := maps.Clone(v.rows)
	for _, row := range open { // an equal value may be spelled in another way now
		for text, old := range closed {
			if same := min(old.count, row.count); old.key == row.key {
				closed[text], row.count = shownRow{old.key, old.count - same}, row.count-same
			}
		}
		if row.count > 0 {
			v.fatalf("after a restart, the rows are\n%s\nand were\n%s", listed(open), listed(v.rows))
		}
	}
	maps.DeleteFunc(closed, func(_ string, row shownRow) bool { return row.count == 0 })
	if len(closed) > 0 && !v.HasClosed() {
		v.fatalf("a restart has lost the rows\n%s", listed(closed))
	}
	v.rows = closed
	for text, row := range open {
		v.rows[text] = shownRow{row.key, row.count + closed[text].count}
	}
	return open
}

func listed(rows map[string]shownRow) string {
	var lines []string
	for text, row := range rows {
		lines = append(lines, slices.Repeat([]string{text}, row.count)...)
	}
	slices.Sort(lines)
	return strings.Join(lines, "; ")
}

// rerun returns the rows of the query over the records that the view has taken, or why there are none.
func (v *view) rerun() (rows map[string]shownRow, problem string) {
	v.Helper()
	v.write()
	cfg := v.config(v.now)
	cfg.Until = make(map[string]map[int32]int64)
	for topic := range v.ends {
		cfg.Until[topic] = make(map[int32]int64)
	}
	for _, e := range v.history[:v.next] {
		cfg.Until[e.topic][e.Partition] = e.Offset + 1
	}
	cfg.Skip = func(topic string, partition int32, offset int64) bool {
		return slices.ContainsFunc(v.skipped, func(b *incremental.BadRecord) bool {
			return b.Offset == offset && b.Partition == partition && b.Topic == topic
		})
	}
	q, err := query.Prepare(v.Context(), cfg, v.statement)
	if err != nil {
		v.fatalf("%v", err)
	}
	answer, err := q.Collect(v.Context())
	if _, failed := errors.AsType[*query.Failure](err); failed {
		return nil, err.Error()
	} else if err != nil {
		v.fatalf("%v", err)
	}
	rows, keys := make(map[string]shownRow), make(map[string]bool)
	for _, row := range answer.Rows {
		text, key := textOf(row)
		rows[text] = shownRow{key, rows[text].count + 1}
		var identity []byte
		for _, name := range v.options.Key {
			identity = row[slices.Index(q.Columns(), name)].AppendKey(identity)
		}
		if identity != nil && keys[string(identity)] {
			problem = "two rows have one key"
		}
		keys[string(identity)] = true
	}
	return rows, problem + strings.Join(answer.Incomplete, " ")
}

// stepAndCompare ends a step, and fails unless the result is that of the rerun, or both have none. It reports whether there is one.
func (v *view) stepAndCompare() bool {
	v.Helper()
	blocked := v.step()
	want, problem := v.rerun()
	if (blocked != nil) != (problem != "") {
		v.fatalf("the step is blocked by %v, and the rerun by %q", blocked, problem)
	}
	difference := make(map[string]int)
	for _, row := range v.rows {
		difference[row.key] += row.count
	}
	for _, row := range want {
		if difference[row.key] -= row.count; difference[row.key] == 0 {
			delete(difference, row.key)
		}
	}
	if blocked == nil && len(difference) > 0 {
		v.fatalf("the rows are\n%.3000s\nand those of the rerun\n%.3000s", listed(v.rows), listed(want))
	}
	return blocked == nil
}

// expect pushes all records, ends a step, and compares the rows with a text and with the rerun.
func (v *view) expect(rows string) {
	v.Helper()
	if v.pushAll(); !v.stepAndCompare() || listed(v.rows) != rows {
		v.fatalf("the rows are\n%s\nwant\n%s\nblocked by %v", listed(v.rows), rows, v.step())
	}
}
