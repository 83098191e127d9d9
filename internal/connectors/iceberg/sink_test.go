package iceberg

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog/catalogtest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/icebergtest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rig is a task that commits only when the test says so.
type rig struct {
	*connecttest.Sink
	t    *testing.T
	dir  string
	task *sink
}

// newRig takes settings as KEY=VALUE, without "iceberg." before them. An empty value removes one.
func newRig(t *testing.T, dir string, settings ...string) *rig {
	r := &rig{t: t, dir: dir}
	props := propsOf(append([]string{"catalog.warehouse=" + dir}, settings...)...)
	class := In(nil)
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		task, err := open(ctx, c, t, nil)
		if err == nil {
			r.task = task.(*sink)
			r.task.mu.Lock()
			r.task.due = time.Now().Add(time.Hour)
			r.task.mu.Unlock()
		}
		return task, err
	}
	r.Sink = connecttest.NewSink(t, class, props)
	return r
}

func propsOf(settings ...string) map[string]string {
	props := map[string]string{"name": "lake", "iceberg.tables": "db.t", "iceberg.tables.auto-create-enabled": "true"}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		if key != "name" {
			key = "iceberg." + key
		}
		if props[key] = value; value == "" {
			delete(props, key)
		}
	}
	return props
}

func records(t *testing.T, values ...string) []connect.SinkRecord {
	all := connecttest.Records("t", values...)
	for i, text := range values {
		v, err := connect.ParseJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		all[i].Value = connect.Datum{Value: v}
	}
	return all
}

// put delivers all records, also those for which the task rewinds.
func (r *rig) put(values ...string) {
	r.t.Helper()
	r.Put(records(r.t, values...)...)
	for range 3 {
		r.Put()
	}
}

func (r *rig) tryCommit() error {
	r.task.mu.Lock()
	defer r.task.mu.Unlock()
	defer r.Commit()
	return r.task.commit(r.t.Context(), false)
}

func (r *rig) write(values ...string) {
	r.t.Helper()
	r.put(values...)
	if err := r.tryCommit(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) has(name, column, want string) {
	r.t.Helper()
	got := icebergtest.Open(r.t, r.dir, name).Column(column)
	if slices.Sort(got); strings.Join(got, " ") != want {
		r.t.Errorf("the column %s of %s has %q, want %s", column, name, got, want)
	}
}

func (r *rig) columns() string {
	return rows.FormatColumns(icebergtest.Open(r.t, r.dir, "db.t").Metadata().Schema().Fields)
}

func (r *rig) problem() string { return r.task.parts[connect.TopicPartition{Topic: "t"}].problem }

// createTable creates db.t as another program would.
func createTable(t *testing.T, dir, columns string) *table.Table {
	c, err := catalog.Open(map[string]string{"warehouse": dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	fields, _ := rows.ParseColumns(columns)
	created, err := table.Create(t.Context(), c, "db.t", table.Definition{Fields: fields, Properties: map[string]string{"millrace.created": "false"}})
	if err != nil {
		t.Fatal(err)
	}
	return created
}

func TestPlainJSONCreatesAndChangesItsTable(t *testing.T) {
	r := newRig(t, t.TempDir(), "tables.columns=at timestamptz", "tables.default-partition-by=day(at)")
	r.put(`{"id":1,"price":2,"at":"2026-06-15T10:00:00Z"}`, `{"id":2,"price":2.5,"to":{"town":"Bern"}}`)
	if r.Commit(); r.Committed(connect.TopicPartition{Topic: "t"}) != 0 {
		t.Error("the consumer group is ahead of the table")
	}
	r.write(`{"id":3,"to":{"zip":3000},"note":"n"}`, `{"id":4.5}`, "null")
	if got := r.columns(); got != "at timestamptz, id long, price decimal(38, 18), to struct<town string, zip long>, note string" {
		t.Error(got)
	}
	r.has("db.t", "id", "1 2 3")
	if got := r.Rejected(); len(got) != 1 || got[0].Mark.Offset() != 3 || strings.Contains(got[0].Err.Error(), "4.5") {
		t.Errorf("the rejected records are %v", got)
	}
	if got := r.Losses(); len(got) != 1 || got[0].Cause != "tombstones in db.t" || r.Committed(connect.TopicPartition{Topic: "t"}) != 5 {
		t.Errorf("the losses are %v", got)
	}
	if files := icebergtest.Open(t, r.dir, "db.t").Files; len(files) != 3 { // two days with the first schema, and one with the second
		t.Errorf("the table has %d files", len(files))
	}
}

func TestASchemaWidensItsTable(t *testing.T) {
	record := func(fields ...connect.Field) connect.SinkRecord {
		value := connect.Int32Value(1)
		if fields[0].Schema == connect.Int64Schema {
			value = connect.Int64Value(1 << 40)
		}
		return connect.SinkRecord{Record: connect.Record{Topic: "t", Value: connect.Struct(connect.StructOf("v", fields...), value, connect.StringValue("s"))}}
	}
	narrow := record(connect.Field{Name: "id", Schema: connect.Int32Schema}, connect.Field{Name: "old", Schema: connect.StringSchema})
	wide := record(connect.Field{Name: "id", Schema: connect.Int64Schema}, connect.Field{Name: "new", Schema: connect.StringSchema})
	r := newRig(t, t.TempDir(), "tables.default-partition-by=id")
	tombstone := wide
	tombstone.Value.Value = connect.Value{}
	r.Put(narrow, tombstone, wide, narrow)
	r.write()
	if got := r.columns(); got != "id long, old string, new string" || r.Rejected() != nil {
		t.Error(got, r.Rejected())
	}
	r.has("db.t", "id", "1 1 1099511627776")
	r.has("db.t", "old", "null s s")
}

func TestAFieldThatTheTableOfAnotherProgramLacks(t *testing.T) {
	for setting, want := range map[string]string{"": "id long", "true": "id long, note string", "false": "id long"} {
		r := newRig(t, t.TempDir(), "tables.evolve-schema-enabled="+setting)
		createTable(t, r.dir, "id long")
		if setting != "" {
			r.write(`{"id":1,"note":"n"}`)
			r.has("db.t", "id", "1")
		} else if err := r.Err(records(t, `{"id":1,"note":"n"}`)...); !strings.Contains(err.Error(), "evolve-schema-enabled") {
			t.Error(err)
		}
		if got := r.columns(); got != want || len(r.Losses()) == 1 != (setting == "false") {
			t.Errorf("with %q the columns are %s, and the losses %v", setting, got, r.Losses())
		}
	}
}

func TestChangeEventsGetTheirOrder(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.write(`{"op":"c","after":{"id":1},"source":{"lsn":1}}`, `{"op":"d","before":{"id":1},"after":null,"source":{"lsn":2}}`, "null")
	r.has("db.t", "_kafka_offset", "0 1 2")
	r.has("db.t", "_kafka_tombstone", "false false true")
}

func TestABadRecordIsRejectedOnce(t *testing.T) {
	r := newRig(t, t.TempDir(), "tables.columns=id long")
	r.Strict = true
	if err := r.Err(records(t, `{"id":1.5}`)...); errors.Is(err, connect.ErrPoison) || !strings.Contains(err.Error(), "all digits") {
		t.Error(err)
	}
}

func TestAMissingTableStopsTheTask(t *testing.T) {
	r := newRig(t, t.TempDir(), "tables.auto-create-enabled=false")
	if err := r.Err(records(t, `{"id":1}`)...); !strings.Contains(err.Error(), "does not exist") {
		t.Error(err)
	}
}

// Tasks crash and lose their partitions, and commits are refused, lost, repeated and late. Each table has each of its records once.
func TestEachRecordOnce(t *testing.T) {
	for name, settings := range map[string][]string{
		"one table": nil,
		"patterns": {"tables=db.t,db.a,db.b", "tables.route-field=to", "table.db.t.route-regex=.*",
			"table.db.a.route-regex=DB.a", "table.db.b.route-regex=db.b"},
		"dynamic": {"tables=", "tables.dynamic-enabled=true", "tables.route-field=to"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := testrun.Seed(t)
			dice, faults := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
			var mu sync.Mutex
			server := catalogtest.Start(t, func() catalogtest.Fault {
				mu.Lock()
				defer mu.Unlock()
				return catalogtest.Fault(max(faults.IntN(12)-6, 0))
			})
			settings = append(settings, "catalog.warehouse=", "catalog.uri="+server.URL)
			// Both tasks believe that they have the partitions, as after a pause of one of them.
			tasks := []*rig{newRig(t, server.Warehouse, settings...), newRig(t, server.Warehouse, settings...)}
			tasks[1].Facts = tasks[0].Facts
			want := map[string][]string{}
			for id := range 40 {
				to := []string{"DB.a", "db.b"}[min(dice.IntN(6), 1)]
				record := records(t, fmt.Sprintf(`{"id":%d,"to":%q}`, id, to))[0]
				record.Partition = new(int32(id % 2))
				for _, name := range []string{"db.t", strings.ToLower(to)} {
					want[name] = append(want[name], strconv.Itoa(id))
				}
				tasks[0].Append(record)
				tasks[1].Append(record)
				r := tasks[dice.IntN(2)]
				switch r.put(); dice.IntN(6) {
				case 0:
					r.Crash()
				case 1:
					r.Revoke()
				case 2, 3:
					_ = r.tryCommit() // the other task may have been first
				}
			}
			tasks[1].Crash()
			for tasks[0].put(); tasks[0].tryCommit() != nil; {
				tasks[0].put()
			}
			for _, table := range map[string][]string{"one table": {"db.t"}, "patterns": {"db.t", "db.a", "db.b"}, "dynamic": {"db.a", "db.b"}}[name] {
				slices.Sort(want[table])
				tasks[0].has(table, "id", strings.Join(want[table], " "))
			}
		})
	}
}

func TestTheTableSaysWhereToBegin(t *testing.T) {
	for name, settings := range map[string][]string{"static": nil, "dynamic": {"tables=", "tables.dynamic-enabled=true", "tables.route-field=to"}} {
		r := newRig(t, t.TempDir(), settings...)
		backup := t.TempDir()
		r.write(`{"id":1,"to":"db.t"}`)
		if err := os.CopyFS(backup, os.DirFS(r.dir)); err != nil {
			t.Fatal(err)
		}
		r.write(`{"id":2,"to":"db.t"}`)
		r.Crash()
		if err := errors.Join(os.RemoveAll(r.dir), os.CopyFS(r.dir, os.DirFS(backup))); err != nil {
			t.Fatal(err)
		}
		r.write(`{"id":3,"to":"db.t"}`)
		r.has("db.t", "id", "1 2 3")
		if r.Crash(); name == "static" { // a table that is dropped gets the whole topic again
			os.RemoveAll(filepath.Join(r.dir, "db"))
			r.write()
			r.has("db.t", "id", "1 2 3")
		}
	}
}

func TestOffsetsThatDoNotFitPauseThePartition(t *testing.T) {
	first := newRig(t, t.TempDir())
	first.TopicID = [16]byte{1}
	first.write(`{"id":1}`, `{"id":2}`)
	first.Crash()
	for _, c := range []struct {
		id       byte
		records  int
		settings []string
		want     string
	}{
		{2, 3, nil, "another topic with that name"},
		{1, 1, nil, "its log has ended at 1"},
		{1, 3, []string{"name=renamed"}, "the connector lake has written it"},
	} {
		r := newRig(t, first.dir, c.settings...)
		r.TopicID = [16]byte{c.id}
		if r.write(slices.Repeat([]string{`{"id":9}`}, c.records)...); !strings.Contains(r.problem(), c.want) {
			t.Errorf("the problem is %q, want %s", r.problem(), c.want)
		}
		if r.has("db.t", "id", "1 2"); r.Committed(connect.TopicPartition{Topic: "t"}) != 0 {
			t.Error("the consumer group has passed a paused record")
		}
	}
	second := newRig(t, first.dir, "name=second") // the remedy for a new topic
	second.TopicID = [16]byte{2}
	second.write(`{"id":3}`)
	second.has("db.t", "id", "1 2 3")

	second.put(`{"id":4}`)
	second.TopicID = [16]byte{3} // while the task runs, and has a row of the old topic
	if second.write(`{"id":9}`); second.problem() == "" {
		t.Error("the partition is not paused")
	}
	second.has("db.t", "id", "1 2 3 4")
}

func TestATableOfApachesSinkNeedsATakeover(t *testing.T) {
	dir := t.TempDir()
	created := createTable(t, dir, "id long")
	err := created.SetOffsets(t.Context(), table.Stream{Writer: "other"}, table.Offsets{})
	file := strings.TrimPrefix(created.MetadataLocation(), "file://")
	text, _ := os.ReadFile(file)
	if err := errors.Join(err, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "millrace.offsets.", "kafka.connect.offsets.")), 0o600)); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, dir)
	r.Put()
	if err := r.task.Assigned(t.Context(), []connect.TopicPartition{{Topic: "t"}}); !strings.Contains(fmt.Sprint(err), "iceberg.takeover") {
		t.Error(err)
	}
	r = newRig(t, dir, "takeover=true")
	r.write(`{"id":1}`)
	r.has("db.t", "id", "1")
}

func TestARouteNamesNoPath(t *testing.T) {
	r := newRig(t, t.TempDir(), "tables=", "tables.dynamic-enabled=true", "tables.route-field=a.to")
	r.write(`{"a":{"to":"../x"}}`, `{"a":{"to":"db..x"}}`, `{"a":{}}`, `{"a":{"to":"db.t"},"id":1}`)
	if r.has("db.t", "id", "1"); len(r.Rejected()) != 2 {
		t.Error(r.Rejected())
	}
}

func TestSettingsAreRefusedByName(t *testing.T) {
	for setting, want := range map[string]string{
		"tables.upsert-mode-enabled=true": "upsert-mode-enabled", "tables.default-id-columns=id": "only appends", "table.db.t.id-columns=id": "only appends",
		"tables.cdc-field=op": "cdc-field", "hadoop.fs.s3a.endpoint=x": "hadoop.fs", "catalog.type=glue": "glue", "catalog.jdbc.user=u": "jdbc.user",
		"tables.write-props.write.format.default=orc": "Parquet", "tables.write-props.write.parquet.page-size-bytes=1": "page-size-bytes",
		"tables.write-props.write.parquet.compression-codec=lzo": "lzo", "tables.route-field=to": "route-regex", "tables=": "needs iceberg.tables",
		"tables.dynamic-enabled=true": "exclude each other", "tables.columns=id bigint": "bigint",
		"control.topic=c": "", "control.commit.threads=2": "", "kafka.sasl.mechanism=PLAIN": "", "catalog=name": "", "tables.upsert-mode-enabled=false": "",
		"tables.write-props.write.parquet.compression-codec=gzip": "", "coordinator.transactional.prefix=p": "",
	} {
		props := propsOf("catalog.warehouse="+t.TempDir(), setting)
		delete(props, "name")
		c, err := definition.Parse(props)
		got := fmt.Sprint(err, validate(c, nil), definition.Review(props))
		if !strings.Contains(got, want) || want == "" && got != "<nil> [] []" {
			t.Errorf("%s: %s", setting, got)
		}
	}
}

func TestSmallFilesAreMerged(t *testing.T) {
	r := newRig(t, t.TempDir(), "control.commit.interval-ms=20", "tables.auto-create-props.write.metadata.metrics.column.secret=counts")
	var want []string
	for id := 10; id < 40; id++ {
		r.write(fmt.Sprintf(`{"id":%d,"secret":"s","tags":["a",null]}`, id))
		want = append(want, strconv.Itoa(id))
	}
	testrun.Await(t, time.Minute, "fewer files", func() bool { return len(icebergtest.Open(t, r.dir, "db.t").Files) <= 20 })
	r.Crash()
	r.has("db.t", "id", strings.Join(want, " "))
	for _, f := range icebergtest.Open(t, r.dir, "db.t").Files {
		if f.Columns[0].Lower == nil || f.Columns[1].Lower != nil {
			t.Fatalf("the bounds are %+v", f.Columns)
		}
	}
}

func TestAWorkerShortOfMemoryHasFewOpenFiles(t *testing.T) {
	r := newRig(t, t.TempDir(), "tables.default-partition-by=p")
	r.Memory.Max = 2 << 20
	const rounds, partitions = 4, 3 * maxOpen
	for round := range rounds {
		for p := range partitions {
			r.put(fmt.Sprintf(`{"p":%d,"id":%d,"padding":"%s"}`, p, round*partitions+p, strings.Repeat("x", 8<<10)))
			if files := r.task.files; files.open > maxOpen || files.buffered > minBuffered {
				t.Fatalf("%d files are open, and %d bytes buffered", files.open, files.buffered)
			}
		}
	}
	if r.Memory.Peak() == 0 || len(r.task.files.stored) == 0 {
		t.Error("no row group was reserved, or no file was closed")
	}
	r.write()
	ids := icebergtest.Open(t, r.dir, "db.t").Column("id")
	if slices.Sort(ids); len(ids) != rounds*partitions || len(slices.Compact(ids)) != rounds*partitions {
		t.Errorf("the table has %d rows", len(ids))
	}
}

// The same rows go to ever more partitions of the table, in turn.
func TestMemoryDoesNotGrowWithPartitions(t *testing.T) {
	testrun.NeedsLong(t)
	live := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	const rounds, batch = 6, 1000
	padding := connect.StringValue(strings.Repeat("x", 8<<10))
	fields := []connect.Field{{Name: "p", Schema: connect.Int64Schema}, {Name: "padding", Schema: connect.StringSchema}}
	for i := range 100 { // wide rows make the description of a file large, so that few files show its limit
		fields = append(fields, connect.Field{Name: fmt.Sprint("c", i), Schema: connect.Int32Schema.Optional()})
	}
	schema := connect.StructOf("", fields...)
	for _, partitions := range []int{1, 30, 300, 3000} {
		r := newRig(t, t.TempDir(), "tables.default-partition-by=p", "tables.maintenance-enabled=false")
		values := make([]connect.SinkRecord, partitions)
		for p := range values {
			values[p].Topic, values[p].Value = "t", connect.Struct(schema, connect.Int64Value(int64(p)), padding)
		}
		before, peak, open := live(), 0, 0
		for round := range rounds {
			for i := range batch {
				r.Append(values[(round*batch+i)%partitions])
			}
			r.put()
			peak, open = max(peak, live()-before), max(open, r.task.files.open)
		}
		r.write()
		t.Logf("%d partitions: %d MiB, and %d open files", partitions, peak>>20, open)
		if count := icebergtest.Open(t, r.dir, "db.t").Count(); count != rounds*batch || peak > maxBuffered+maxDescribed || open > maxOpen {
			t.Errorf("%d partitions have %d rows", partitions, count)
		}
		r.Crash()
	}
	if allBuffered.Load() != 0 {
		t.Errorf("%d bytes still count as buffered", allBuffered.Load())
	}
}
