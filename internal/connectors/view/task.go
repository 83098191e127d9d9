package view

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

const (
	// A Poll returns at most so many records, and stops adding them at so many bytes.
	pollRecords, pollBytes = 1000, 1 << 20
	// reserveStep is the minimum by which a reservation grows.
	reserveStep = 1 << 20
	// staleAfter is the number of intervals without a complete refresh after which a view raises its finding.
	staleAfter = 3
)

type task struct {
	*View
	taskCtx context.Context // a refresh outlasts the context of a Poll, which may end with a transaction
	host    *connect.SourceContext
	cfg     query.Config
	memory  *connect.Reservation
	from    *connect.Partition
	headers []connect.Header

	registry *serde.Registry // nil if the view has none

	adopts  bool   // see keyAdopt
	topicID string // of the topic that the view has created or has written; "" if there is none

	last *Refresh // nil before the first
	// compared has the extents of the source topics and of the view's topic from before the last complete comparison. Any later write changes
	// them, even one by this task or a former task. So the view skips a refresh only if nothing has been written since a comparison.
	compared map[string]Extent
	// breaks is the sum of the versions that were announced for the sources then. A break or its end may come without a record.
	breaks  int64
	notes   []string
	fresh   time.Time // the start of the last complete refresh, or of the task
	due     time.Time
	backoff *retry.Backoff // nil unless the last refresh has failed

	pending  []change
	unstored bool // last has not been handed to the worker
}

func open(ctx context.Context, c connect.Config, host *connect.SourceContext) (connect.SourceTask, error) {
	v, err := Parse(c.Map())
	if err != nil {
		return nil, err
	}
	t := &task{View: v, taskCtx: ctx, host: host, memory: host.NewReservation(), from: host.Partition(partitionOf(0)), fresh: time.Now(),
		headers: []connect.Header{{Key: header, Value: connect.String(v.mark())}}}
	t.adopts, t.topicID = keyAdopt.Get(c), t.from.Stored().Text(topicField)
	if t.last = refreshOf(t.from.Stored()); t.last != nil {
		t.fresh = t.last.At
	}
	t.cfg.LeaderTimeout = leaderTimeout
	// The meter counts each byte twice. It gets a little more, so that the reservation refuses first, whose error has the remedy.
	t.cfg.Budget.Memory = 17 * (min(int64(t.memory.Max()), math.MaxInt64/4) / 8)
	if t.registry, err = dialRegistry(c, &t.cfg); err != nil {
		return nil, err
	}
	newClient := workerOf(ctx).Client
	if newClient == nil {
		return nil, errors.New("a view runs only in a Connect worker")
	}
	t.cfg.Client, err = newClient()
	if err != nil {
		return nil, err
	}
	return t, nil
}

// dialRegistry gives a query the view's schema registry, if it has one.
func dialRegistry(c connect.Config, cfg *query.Config) (*serde.Registry, error) {
	if keyRegistry.Get(c) == "" {
		return nil, nil
	}
	props := maps.Clone(c.Map())
	maps.DeleteFunc(props, func(key, _ string) bool { return !strings.HasPrefix(key, "schema.registry.") })
	registry, err := serde.Dial(props)
	if err != nil {
		return nil, err
	}
	cfg.Schemas, cfg.SchemaByGUID = registry.ParseID, registry.ParseGUID
	cfg.SchemaHistory = decode.HistoryOf(registry)
	cfg.SchemaByName = func(ctx context.Context, subject string) (format.Parsed, error) {
		schema, _, err := registry.Version(ctx, subject)
		if err != nil {
			return nil, err
		}
		return registry.Parse(ctx, schema)
	}
	return registry, nil
}

// Close implements io.Closer.
func (t *task) Close() error {
	t.cfg.Client.Close()
	return nil
}

// Poll implements connect.SourceTask.
func (t *task) Poll(context.Context) ([]connect.SourceRecord, error) {
	if began := time.Now(); !t.unstored && !began.Before(t.due) {
		created, err := t.createTopic(t.taskCtx, t.cfg.Client)
		if created != "" { // only the offset can tell a later task that the empty topic is the view's
			t.topicID = created
			return []connect.SourceRecord{t.offset()}, nil
		}
		if err == nil {
			err = t.refresh(began)
		}
		if t.taskCtx.Err() != nil {
			return nil, t.taskCtx.Err()
		}
		t.schedule(began, err)
		t.report(err)
	}
	if !t.unstored {
		t.memory.Release()
		return nil, io.EOF
	}
	return t.nextRecords(), nil
}

// refresh finds the changes to write. After an error there are none.
func (t *task) refresh(began time.Time) error {
	ctx, cancel := context.WithTimeout(t.taskCtx, t.Timeout)
	defer cancel()
	if err := t.checkTopic(ctx, t.cfg.Client); err != nil {
		return err
	}
	extents, err := Extents(ctx, t.cfg.Client, append([]string{t.Name}, t.Topics...)...)
	if err != nil {
		return err
	}
	if topic := t.last.Replaced(extents); topic != "" {
		return fmt.Errorf("the topic %s was deleted and created again, so it may lack rows. Once it has them all, accept it with %s",
			topic, t.resetCommands())
	}
	announced, err := completeness.Announced(ctx, t.cfg.Client, t.Topics...)
	if err != nil {
		return err
	}
	var breaks int64
	for _, a := range announced {
		breaks += a.Version
	}
	if !t.outline.Clock && maps.Equal(extents, t.compared) && breaks == t.breaks {
		t.last.At, t.unstored = began, true
		return nil
	}
	cfg := t.cfg
	if t.registry != nil {
		cfg.SchemaHistory = decode.HistoryOf(t.registry)
	}
	cfg.Now, cfg.Reserve = began, func(bytes int64) error { return t.reserve(ctx, bytes) }
	d, err := t.Compare(t.taskCtx, cfg, t.last)
	if err != nil {
		return err
	}
	// Compare has refused rows that no view has written, so only a topic without rows can belong to someone else.
	if hadRows := d.Rows-d.Missing+d.Extra > 0; !hadRows && !t.adopts && t.topicID != extents[t.Name].ID {
		return fmt.Errorf("the topic %s exists, and nothing shows that it belongs to this view; give the view another name, "+
			"or set topic.adopt=true if the topic was created for it or the view's offsets were reset", t.Name)
	}
	t.topicID = extents[t.Name].ID
	sources := maps.Clone(extents)
	delete(sources, t.Name)
	for _, s := range d.sources {
		if sources[s.Topic].ID != s.ID.String() {
			return fmt.Errorf("the topic %s was deleted and created again during the refresh", s.Topic)
		}
	}
	t.breaks = breaks
	t.compared, t.notes, t.pending, t.unstored = extents, d.Notes, d.changes, true
	t.last = &Refresh{At: began, TookMs: time.Since(began).Milliseconds(), Rows: d.Rows, Written: d.Missing + d.Changed, Deleted: d.Extra,
		Read: d.Read, Memory: d.Memory, MemoryLimit: int64(t.memory.Max()), Sources: sources, windows: windowsOf(d.sources),
		inference: d.inference}
	return nil
}

// reserve grows the reservation to at least so many bytes.
func (t *task) reserve(ctx context.Context, bytes int64) error {
	more := int(bytes) - t.memory.Bytes()
	if more <= 0 {
		return nil
	}
	return t.memory.Reserve(ctx, max(more, min(reserveStep, t.memory.Max()-t.memory.Bytes())))
}

// schedule repeats a failed refresh sooner at first, since its cause may be a moment's outage or a source that is just being created.
func (t *task) schedule(began time.Time, failure error) {
	if failure == nil {
		t.fresh, t.due, t.backoff = began, began.Add(t.Every), nil
		return
	}
	if t.backoff == nil {
		t.backoff = retry.Between(min(time.Second, t.Every), t.Every)
	}
	t.due = time.Now().Add(t.backoff.Next())
}

func (t *task) report(failure error) {
	var r connect.Report
	if t.compared != nil {
		r.Progress = []string{t.last.sentence()}
		for _, note := range t.notes {
			r.Progress = append(r.Progress, noted+note)
		}
	}
	if t.last != nil {
		r.Gauges = []connect.Gauge{
			{Name: "view_rows", Help: "The rows of a materialized view at its last complete refresh.", Value: t.last.Rows},
			{Name: "view_refresh_timestamp_seconds", Help: "When the last complete refresh of a view began.", Value: t.last.At.Unix()},
			{Name: "view_refresh_duration_ms", Help: "How long the last complete refresh of a view took.", Value: t.last.TookMs},
			{Name: "view_refresh_memory_bytes", Help: "The memory that the last complete refresh of a view reserved.", Value: t.last.Memory},
		}
	}
	if failure != nil {
		r.Findings = []string{refused + strings.TrimSuffix(failure.Error(), ".") + "."}
		r.Blocked = true
	}
	if failure != nil && time.Since(t.fresh) >= staleAfter*t.Every { // the reason may quote a record, so it stays out of the condition
		r.Conditions = []connect.Condition{{Code: string(finding.ConnectorViewStale),
			Text: "The view has had no complete refresh since " + t.fresh.UTC().Format(time.RFC3339) + "."}}
	}
	t.host.Report(r)
}

// nextRecords returns some of the pending changes, and behind the last one the offset.
func (t *task) nextRecords() (records []connect.SourceRecord) {
	for size := 0; len(t.pending) > 0 && len(records) < pollRecords && size < pollBytes; t.pending = t.pending[1:] {
		c := t.pending[0]
		r := connect.Record{Topic: t.Name, Key: t.key.datum(c.key), Headers: t.headers}
		if c.value != "" {
			r.Value = t.value.datum(c.value)
		}
		records, size = append(records, connect.SourceRecord{Record: r, From: t.from}), size+len(c.key)+len(c.value)
	}
	if len(t.pending) == 0 {
		t.pending, t.unstored = nil, false
		records = append(records, t.offset())
		t.memory.Release()
	}
	return records
}

// offset returns the record with the view's offset, and has the worker store that soon.
func (t *task) offset() connect.SourceRecord {
	fields := connect.Fields{topicField: t.topicID}
	if t.last != nil {
		maps.Copy(fields, t.last.fields())
	}
	t.host.RequestCommit()
	return connect.SourceRecord{From: t.from, At: fields}
}
