package view

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/registry/serde"
)

const (
	// staleAfter is the number of intervals without a complete refresh after which a view raises its finding.
	staleAfter = 3
	// idlePause is how long a worker leaves a task alone after io.EOF.
	idlePause = 100 * time.Millisecond
	// taskShardsKey is the setting of a task that lists its shards.
	taskShardsKey = "task.shards"
)

// task runs some shards of a view. Only a stored view can have more than one.
type task struct {
	*View
	taskCtx context.Context // a refresh outlasts the context of a Poll, which may end with a transaction
	host    *connect.SourceContext
	worker  Worker
	cfg     query.Config
	headers []connect.Header

	registry *serde.Registry // nil if the view has none
	adopts   bool            // see keyAdopt

	shards []*shard
}

// planTasks divides the shards among the tasks.
func planTasks(_ context.Context, c connect.Config, maxTasks int) ([]connect.Config, error) {
	shards := keyShards.Get(c)
	lists := make([][]string, max(1, min(shards, maxTasks)))
	for shard := range shards {
		lists[shard%len(lists)] = append(lists[shard%len(lists)], strconv.Itoa(shard))
	}
	var configs []connect.Config
	for _, list := range lists {
		configs = append(configs, c.With(taskShardsKey, strings.Join(list, ",")))
	}
	return configs, nil
}

func open(ctx context.Context, c connect.Config, host *connect.SourceContext) (connect.SourceTask, error) {
	props := c.Map()
	v, err := Parse(props)
	if err != nil {
		return nil, err
	}
	t := &task{View: v, taskCtx: ctx, host: host, worker: workerOf(ctx), adopts: keyAdopt.Get(c),
		headers: []connect.Header{{Key: header, Value: connect.String(v.mark())}}}
	if t.worker.Client == nil {
		return nil, errors.New("a view runs only in a Connect worker")
	}
	t.cfg.LeaderTimeout = leaderTimeout
	// The meter counts each byte twice. It gets a little more, so that the reservation refuses first, whose error has the remedy.
	t.cfg.Budget.Memory = 17 * (min(int64(host.NewReservation().Max()), math.MaxInt64/4) / 8)
	if t.registry, err = dialRegistry(c, &t.cfg); err != nil {
		return nil, err
	}
	for text := range strings.SplitSeq(props[taskShardsKey], ",") {
		number, _ := strconv.Atoi(text) // a view that is not stored has no list, and the shard 0
		s, err := t.newShard(number)
		if err != nil {
			return nil, errors.Join(err, t.Close())
		}
		t.shards = append(t.shards, s)
	}
	return t, nil
}

// Close implements io.Closer.
func (t *task) Close() error {
	for _, s := range t.shards {
		s.stopRunner()
		s.client.Close()
	}
	return nil
}

// Poll implements connect.SourceTask. Only a view that reruns its query returns its rows here. The others write them, and return their offsets.
func (t *task) Poll(context.Context) (records []connect.SourceRecord, _ error) {
	next := slices.MinFunc(t.shards, func(a, b *shard) int { return a.due.Compare(b.due) }).due
	if wait := time.Until(next); wait < idlePause && !t.shards[0].isWriting() {
		if err := retry.Sleep(t.taskCtx, wait); err != nil {
			return nil, err
		}
		parallel.Do(len(t.shards), len(t.shards), func(i int) { t.shards[i].advanceIfDue() })
		if t.taskCtx.Err() != nil {
			return nil, t.taskCtx.Err()
		}
		t.report()
	} else if !t.shards[0].isWriting() {
		return nil, io.EOF
	}
	for _, s := range t.shards {
		records = append(records, s.records()...)
	}
	return records, nil
}

// config returns that of a query which begins now.
func (s *shard) config(now time.Time) query.Config {
	cfg := s.cfg
	cfg.Client, cfg.Now = s.client, now
	if s.registry != nil {
		cfg.SchemaHistory = decode.HistoryOf(s.registry)
	}
	return cfg
}

func (t *task) report() {
	var r connect.Report
	var all *Refresh
	refreshed, fresh := true, time.Now()
	for _, s := range t.shards {
		refreshed = refreshed && s.refreshed
		for _, note := range s.notes {
			r.Progress = appendNew(r.Progress, noted+note)
		}
		if s.failure != nil {
			r.Findings, r.Blocked = appendNew(r.Findings, refused+strings.TrimSuffix(s.failure.Error(), ".")+"."), true
			fresh = earlier(fresh, s.fresh)
		}
		if s.last != nil && all == nil {
			all = new(*s.last)
		} else if s.last != nil {
			all.addCounts(s.last)
		}
	}
	if refreshed {
		r.Progress = slices.Insert(r.Progress, 0, all.sentence())
	}
	if all != nil {
		r.Gauges = []connect.Gauge{
			{Name: "view_rows", Help: "The rows of a materialized view at its last complete refresh.", Value: all.Rows},
			{Name: "view_refresh_timestamp_seconds", Help: "When the last complete refresh of a view began.", Value: all.At.Unix()},
			{Name: "view_refresh_duration_ms", Help: "How long the last complete refresh of a view took.", Value: all.TookMs},
			{Name: "view_refresh_memory_bytes", Help: "The memory that the last complete refresh of a view reserved.", Value: all.Memory},
		}
	}
	if time.Since(fresh) >= staleAfter*t.Every { // the reason may quote a record, so it stays out of the condition
		r.Conditions = []connect.Condition{{Code: string(finding.ConnectorViewStale),
			Text: "The view has had no complete refresh since " + fresh.UTC().Format(time.RFC3339) + "."}}
	}
	t.host.Report(r)
}

func appendNew(all []string, sentence string) []string {
	if sentence == "" || slices.Contains(all, sentence) {
		return all
	}
	return append(all, sentence)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
