package query

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/registry/format"
)

// The bounds of the scan of the newest records of a topic.
const (
	sampleRecords = 100
	sampleBytes   = 32 << 20
	sampleTime    = 10 * time.Second
)

// input reads the topic or the select of a source.
type input struct {
	*plan.Source
	inner []*Query // a select in FROM, or the selects of a union; the other fields apply only to a topic

	table             syntax.Table
	name              string
	captured, partial bool // see syntax.Table
	topic             *scan.Topic
	mask              func(*record.Record)
	decoder           *decode.Decoder
	keys              keyReader
	flush             func() error

	until     map[int32]int64     // see Config.Until; nil for the ends of the log
	compacted bool                // the scan of a table has found offsets missing
	overtaken bool                // see Source.Overtaken
	total     int64               // offsets of the topic
	ranges    []scan.Range        // that are read
	truncated []int32             // the partitions whose log starts above 0, if what is deleted may lie within the bounds
	starts    map[int32]int64     // the log start offsets of the partitions that are read
	breaks    *completeness.Check // nil unless it is a table
	layouts   *layouts            // nil unless the query is strict
	masked    record.Record
	decoded   plan.Record
	// language and schemaID are those of the schema of the value that decodeColumns has decoded last.
	language format.Type
	schemaID int

	missedSchema bool // see plan.Source.MissedSchema

	skipped tally    // records that cannot be decoded
	lost    []string // batches and offsets that cannot be read, and what a table lacks
	expired string   // why the bound on rowtime may reach into deleted records, or ""
	notes   []string
}

// recordPosition names a record.
type recordPosition struct {
	in        *input
	partition int32
	offset    int64
}

func (p recordPosition) String() string {
	return fmt.Sprintf("offset %d of partition %d of %s", p.offset, p.partition, p.in.topic.Detail.Topic)
}

func (p recordPosition) exported() Position { return Position{p.in.name, p.partition, p.offset} }

// tally counts the records that have an error, and keeps the first.
type tally struct {
	count int64
	at    recordPosition
	why   error
}

func (t *tally) add(at recordPosition, why error) {
	if t.count++; t.count == 1 {
		t.at, t.why = at, why
	}
}

// problems returns sentences about the records that the answer lacks.
func (in *input) problems() []string {
	if in.expired != "" {
		in.lost = append(in.lost, in.expired)
	}
	switch t := in.skipped; t.count {
	case 0:
		return in.lost
	case 1:
		return append(in.lost, sentence(fmt.Errorf("the record at %s could not be decoded: %w", t.at, t.why)))
	default:
		return append(in.lost, sentence(fmt.Errorf("%s records could not be decoded; the first is at %s: %w", amount.Grouped(t.count), t.at, t.why)))
	}
}

func open(ctx context.Context, cfg Config, t syntax.Table) (in *input, err error) {
	in = &input{table: t, name: t.Topic, captured: t.Captured, partial: t.PartialHistory, keys: keyReader{format: t.KeyFormat},
		topic: &scan.Topic{Client: cfg.Client, Committed: true, Timeout: cfg.LeaderTimeout}, decoder: decode.New(ctx, cfg.Schemas)}
	if until, has := cfg.Until[t.Topic]; has {
		in.until = make(map[int32]int64)
		maps.Copy(in.until, until)
	}
	in.decoder.Account.Bytes, in.decoder.ByGUID = cfg.Budget.Memory, cfg.SchemaByGUID
	if !cfg.Untyped {
		in.decoder.History, in.decoder.Topic = cfg.SchemaHistory, t.Topic
	}
	if cfg.Strict {
		in.layouts = newLayouts()
	}
	if cfg.Admit != nil {
		if in.mask, err = cfg.Admit(t.Topic); err != nil {
			return nil, err
		}
	}
	if in.topic.Detail, err = scan.Describe(ctx, cfg.Client, t.Topic); err != nil {
		return nil, err
	}
	for part, name := range []string{decode.KeyPart: t.KeySchema, decode.ValuePart: t.ValueSchema} {
		if name == "" {
			continue
		}
		if cfg.SchemaByName == nil {
			return nil, failure(fmt.Errorf("the schema %s cannot be found without a schema registry", name))
		}
		if err := in.decoder.Use(decode.Part(part), name, cfg.SchemaByName); err != nil {
			return nil, failure(err)
		}
	}
	return in, nil
}

func (in *input) partitions() []int32 {
	return slices.Sorted(slices.Values(in.topic.Detail.Partitions.Numbers()))
}

// visible returns a record as the user may see it.
func (in *input) visible(r *scan.Record) *record.Record {
	if in.mask == nil {
		return &r.Record
	}
	in.masked = r.Record
	in.mask(&in.masked)
	in.keys.masked = !bytes.Equal(in.masked.Key, r.Key)
	return &in.masked
}

// decode returns a record with its key and its value decoded, as far as they are needed.
func (in *input) decode(partition int32, r *record.Record, key, value bool) *plan.Record {
	d := &in.decoded
	d.Partition, d.Offset, d.Timestamp, d.Headers = partition, r.Offset, r.Timestamp, r.Headers
	if key {
		d.Key = in.keys.open(in.decoder, r).Datum
	}
	if value {
		d.Value = in.decoder.Read(decode.ValuePart, r.Value, r.Headers).Datum
	}
	return d
}

// decodeColumns is decode for what Fill reads. It may write the fields into the row already.
func (in *input) decodeColumns(partition int32, r *record.Record, row Row) *plan.Record {
	d := in.decode(partition, r, in.Key, false)
	if in.WantsValue() {
		value := in.decoder.ReadRow(r.Value, r.Headers, row)
		d.Value, in.language, in.schemaID = value.Datum, value.Language, value.ID
		in.missedSchema = in.missedSchema || in.MissedSchema(value.Datum)
	}
	return in.unwrapped(d)
}

// unwrapped replaces the value of a record of captured() by its row.
func (in *input) unwrapped(r *plan.Record) *plan.Record {
	if in.captured && r.Value.Form != plan.Filled {
		r.Value = r.Value.After()
	}
	return r
}

// tableName returns how the statement names a table.
func (in *input) tableName() string {
	if in.captured {
		return "captured(" + in.name + ")"
	}
	return "table(" + in.name + ")"
}

// shape looks at the newest records. If these are all tombstones, it looks further back.
func (in *input) shape(ctx context.Context) (*plan.Shape, error) {
	defer func() { // the statement may not read the keys
		in.decoder.ForgetGuesses()
		in.keys = keyReader{format: in.keys.format}
	}()
	for count := int64(sampleRecords); ; count *= 16 {
		shape := new(plan.Shape)
		more, err := in.sample(ctx, count, shape.Add)
		if err != nil || !more || shape.HasValues() {
			return shape, err
		}
	}
}

// sample hands out about count of the newest records, and reports whether a larger count would give more.
func (in *input) sample(ctx context.Context, count int64, each func(*plan.Record)) (more bool, _ error) {
	ranges, err := in.topic.Ranges(ctx, in.partitions())
	if err != nil {
		return false, err
	}
	ranges = slices.DeleteFunc(ranges, func(r scan.Range) bool { return r.From == r.To })
	for i, r := range ranges {
		ranges[i].From = max(r.From, r.To-count/int64(len(ranges))-2) // the last offset may be the marker of a transaction
		more = more || ranges[i].From > r.From
	}
	err = in.topic.Scan(ranges, scan.Budget{Time: sampleTime, Bytes: sampleBytes}.Start()).Run(ctx, func(r *scan.Record) error {
		decoded := in.decode(r.Partition, in.visible(r), true, true)
		if event := decoded.Value.Declared; in.captured {
			in.unwrapped(decoded).Value.Declared = plan.RowOf(event)
		}
		each(decoded)
		return nil
	})
	if exhausted, is := errors.AsType[*scan.Exhausted](err); is && exhausted.What == "bytes" {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the newest records of %s: %w", in.topic.Detail.Topic, err)
	}
	return more, nil
}

// locate finds the offsets to read of all inputs, before any is read: the answer is about one state of the logs.
func (q *Query) locate(ctx context.Context) error {
	within, cancel := q.meter.Within(ctx)
	defer cancel()
	for _, in := range q.topics() {
		err := in.locate(within, q.cfg.Follow)
		if err == nil {
			err = q.checkBound(within, in)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			return cmp.Or(q.meter.Late(), err)
		} else if err != nil {
			return err
		}
		q.result.Total += in.total
	}
	return nil
}

func (in *input) locate(ctx context.Context, follow bool) (err error) {
	switch {
	case in.Latest && in.partial:
		in.breaks = completeness.NewCheck(in.topic.Detail.Topic)
	case in.Latest:
		if in.breaks, err = completeness.Open(ctx, in.topic.Client, in.topic.Detail); err != nil {
			return err
		}
	}
	partitions := slices.DeleteFunc(in.partitions(), func(p int32) bool { return !in.Bounds.Partition(p) })
	if in.ranges, err = in.topic.Ranges(ctx, partitions); err != nil {
		return err
	}
	in.total = scan.Size(in.ranges)
	whole := slices.Clone(in.ranges)
	if err := Narrow(ctx, in.topic, in.ranges, &in.Bounds); err != nil {
		return err
	}
	in.stopAtUntil(whole)
	in.starts = make(map[int32]int64, len(whole))
	for i := range in.ranges {
		start := whole[i].From
		in.starts[whole[i].Partition] = start
		if start > in.Bounds.Offset.First && in.ranges[i].From == start {
			in.truncated = append(in.truncated, in.ranges[i].Partition)
		}
		if follow {
			in.ranges[i].To = in.endless(in.ranges[i].Partition).To
		}
	}
	return nil
}

// stopAtUntil shortens the ranges to the ends that the caller has given. whole has the ranges of the log.
func (in *input) stopAtUntil(whole []scan.Range) {
	if in.until == nil {
		return
	}
	for i, r := range in.ranges {
		until := in.until[r.Partition]
		if until > whole[i].To {
			in.lost = append(in.lost, fmt.Sprintf("The log ends before %s.", recordPosition{in, r.Partition, until - 1}))
		}
		in.ranges[i].To = max(r.From, min(r.To, until))
	}
}

// endless returns the range of a partition that is followed from its beginning.
func (in *input) endless(partition int32) scan.Range {
	if !in.Bounds.Partition(partition) {
		return scan.Range{Partition: partition}
	}
	return scan.Range{Partition: partition, To: in.Bounds.Offset.Last + 1} // scan.Endless if there is no bound
}

// Narrow shortens ranges to the offsets whose records can keep the bounds.
func Narrow(ctx context.Context, topic *scan.Topic, ranges []scan.Range, bounds *plan.Bounds) error {
	var firsts map[int32]int64
	if bounds.Time.First > 0 {
		partitions := make([]int32, len(ranges))
		for i, r := range ranges {
			partitions[i] = r.Partition
		}
		var err error
		if firsts, err = topic.Offsets(ctx, partitions, bounds.Time.First); err != nil {
			return err
		}
	}
	for i, r := range ranges {
		first := firsts[r.Partition]
		if first < 0 { // all records are older
			first = r.To
		}
		from := min(max(r.From, first, bounds.Offset.First), r.To)
		ranges[i].From, ranges[i].To = from, max(from, min(r.To, bounds.Offset.Last+1))
	}
	return nil
}

// read hands out the rows of an input that pass its filter.
func (q *Query) read(ctx context.Context, in *input, row Row, next func(Row) error) error {
	next = q.filter(in.Filter, next)
	if in.inner != nil {
		return q.readSelects(ctx, in, row, next)
	}
	if in.Latest {
		return q.readLatest(ctx, in, row, next)
	}
	var substituted substitutes
	slots := len(in.Slots())
	_, err := q.scan(ctx, in, in.ranges, func(r *scan.Record) error {
		if r.Appended && r.Timestamp > in.Bounds.Time.Last { // the broker's times only rise
			return scan.ErrSkipPartition
		}
		if !q.fill(in, r, row) {
			return nil
		}
		substituted.add(q, in, r, slots)
		err := next(row)
		q.account.Reset()
		return err
	})
	in.lost = append(in.lost, substituted.problems(in)...)
	return err
}

// scan hands out the records of some ranges, and reports whether compaction has removed any.
func (q *Query) scan(ctx context.Context, in *input, ranges []scan.Range, each func(*scan.Record) error) (gaps bool, _ error) {
	s := in.topic.Scan(ranges, q.meter)
	if q.cfg.Follow {
		s.Added = in.endless
	}
	if in.flush != nil {
		s.Fetched = func() error { return failure(in.flush()) }
	}
	if skip, take := q.cfg.Skip, each; skip != nil {
		each = func(r *scan.Record) error {
			if skip(in.name, r.Partition, r.Offset) {
				return nil
			}
			return take(r)
		}
	}
	err := s.Run(ctx, each)
	in.lost = append(in.lost, s.Problems...)
	return s.Gaps, err
}

func failure(err error) error {
	if err == nil {
		return nil
	}
	return &Failure{err}
}

// fill writes the columns of a record into a row. It reports false if the record cannot be decoded, or is an event that leaves no row.
func (q *Query) fill(in *input, r *scan.Record, row Row) bool {
	q.at = recordPosition{in, r.Partition, r.Offset}
	visible := in.visible(r)
	decoded := in.decodeColumns(r.Partition, visible, row)
	if in.captured && decoded.Value.Bytes == nil {
		return false
	}
	var err error
	if in.layouts != nil {
		err = in.layouts.add(in, visible, decoded)
	}
	if err == nil {
		err = in.Fill(row, decoded)
	}
	if err != nil {
		in.skipped.add(q.at, err)
	}
	return err == nil
}
