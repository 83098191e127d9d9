package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func (c *Console) recordRoutes() []route {
	return []route{
		jsonRoute("GET /api/topics/{topic}/records", readTopic, c.searchRecords),
		jsonRoute("GET /api/topics/{topic}/records/{partition}/{offset}", readTopic, c.showRecord),
		streams("GET /api/topics/{topic}/records/{partition}/{offset}/{part}", readTopic, c.downloadRecord),
		jsonRoute("GET /api/topics/{topic}/statistics", readTopic, c.showStatistics),
		jsonRoute("POST /api/sql", some(readTopic), c.runSQL),
	}
}

// The size of an answer with records.
const (
	recordsUsual    = 100
	maxRecords      = 500
	maxResponseText = 8 << 20 // for the text of all records; one alone is shown whole up to maxText
	maxText         = 4 << 20
	minText         = 1 << 10
)

// recordLine is a record in an answer.
type recordLine struct {
	Partition     int32        `json:"partition"`
	Offset        int64        `json:"offset"`
	Timestamp     int64        `json:"timestamp"`
	TimestampType string       `json:"timestampType"`
	Key           *datum       `json:"key"`
	Value         *datum       `json:"value"`
	Headers       []headerLine `json:"headers"`
	Size          int          `json:"size"` // of key, value and headers in bytes
	// HeadersOmitted counts the last headers, for which a list of records has no space.
	HeadersOmitted int `json:"headersOmitted,omitempty"`
	// Uncommitted is set by a search if the record is aborted, or follows the start of an open transaction.
	Uncommitted bool `json:"uncommitted,omitempty"`

	passed int64 // how many records of its partition the search has passed before it
}

type headerLine struct {
	Key   string `json:"key"`
	Value *datum `json:"value"`
}

// recordsView is the answer of GET /api/topics/{topic}/records.
type recordsView struct {
	Records    []*recordLine `json:"records"`
	Next       string        `json:"next"`    // the cursor of what comes after them
	More       bool          `json:"more"`    // there is something after them already
	Scanned    int64         `json:"scanned"` // records up to that cursor; the pages of a search count each record once
	Total      int64         `json:"total"`   // offsets of the partitions that are searched
	Problems   []string      `json:"problems"`
	Notes      []string      `json:"notes"`
	SearchedAs string        `json:"searchedAs,omitempty"` // of the parameter q: condition or text
}

func (c *Console) searchRecords(r *call) (any, error) {
	limit, err := r.number("limit", 1, maxRecords, recordsUsual)
	if err != nil {
		return nil, err
	}
	if err := enter(r.ctx, c.searches); err != nil {
		return nil, err
	}
	defer func() { <-c.searches }()
	w, err := c.wanted(r.ctx, r)
	if err != nil {
		return nil, err
	}
	topic, err := c.searched(r, w)
	if err != nil {
		return nil, err
	}
	lanes, back, err := c.settledLanes(r.ctx, topic.Detail, w, r.URL.Query().Get("from"), r.URL.Query().Get("cursor"))
	if err != nil {
		return nil, err
	}
	v := recordsView{SearchedAs: w.searchedAs}
	for _, l := range lanes {
		v.Total += l.end - l.start
	}
	if err := w.narrow(r.ctx, topic, lanes); err != nil {
		return nil, err
	}
	s := newSearch(back, int(limit), w.filtered(), lanes)
	if len(w.away) > 0 {
		s.Mention("The search omits partitions without a leader: %s.", strings.Trim(fmt.Sprint(w.away), "[]"))
	}
	d, err := c.decoderFor(r.ctx, r, min(max(maxResponseText/(int(limit)+len(lanes)), minText), maxText))
	if err != nil {
		return nil, err
	}
	commits := commitCheck{topic, map[int32]bool{}}
	s.Unpacked, s.fetch, s.match = unpack.LimitOf(c.client), commits.fetch, func(r *scan.Record) *recordLine { return w.line(d, r) }
	if v.Records, v.More, err = s.run(r.ctx); err != nil {
		return nil, scanProblem(err)
	}
	if err := commits.mark(r.ctx, v.Records); err != nil {
		w.notes = append(w.notes, fmt.Sprintf("Records of aborted transactions could not be marked: %v.", err))
	}
	if len(w.held) > 0 {
		w.notes = append(w.notes, heldNote(w.held))
	}
	next := cursor{back: back, at: make(map[int32]int64)}
	for _, l := range lanes {
		next.at[l.partition] = s.position(l)
	}
	v.Next, v.Scanned, v.Problems, v.Notes = next.String(), s.searched(), append([]string{}, s.Problems...), append([]string{}, w.notes...)
	v.Notes = append(v.Notes, d.Notes()...)
	if w.where != nil {
		v.Problems, v.Notes = append(v.Problems, w.where.Problems()...), slices.Compact(append(v.Notes, w.where.Notes()...))
	}
	return v, nil
}

func heldNote(partitions []int32) string {
	return fmt.Sprintf("An open transaction holds back the newest records of these partitions: %s.",
		strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(partitions))), "[]"))
}

// searched returns the topic of a search.
func (c *Console) searched(r *call, w *searchQuery) (*scan.Topic, error) {
	t, err := c.topic(r)
	if err != nil {
		return nil, err
	}
	return &scan.Topic{Client: c.client, Detail: t, Committed: w.committed}, nil
}

// narrow shortens the scans to what the condition allows of times, offsets and partitions.
func (w *searchQuery) narrow(ctx context.Context, topic *scan.Topic, lanes []*partitionScan) error {
	if w.where == nil {
		return nil
	}
	ranges := make([]scan.Range, len(lanes))
	for i, l := range lanes {
		if ranges[i] = (scan.Range{Partition: l.partition, From: l.start, To: l.end}); !w.where.Bounds().Partition(l.partition) {
			ranges[i].From = l.end
		}
	}
	if err := query.Narrow(ctx, topic, ranges, w.where.Bounds()); err != nil {
		return err
	}
	for i, l := range lanes {
		l.start, l.end = ranges[i].From, ranges[i].To
		l.next = min(max(l.next, l.start), l.end)
	}
	return nil
}

// scanProblem turns the errors of package scan into those of the console. Others stay as they are.
func scanProblem(err error) error {
	if missing, is := errors.AsType[*scan.Missing](err); is && missing.Deleted {
		return errNoTopic.with("The topic %s was deleted.", missing.Topic)
	} else if is {
		return errNoTopic.with("There is no topic %s.", missing.Topic)
	}
	if errors.Is(err, unpack.ErrFull) {
		return errBusy.with("Large batches cannot be read now: %v. Try again soon.", err)
	}
	return err
}

// timeOf reads a time as milliseconds since 1970, as a date with a time, or as a duration before now.
func timeOf(text string, now time.Time) (ms int64, valid bool) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return ms, ms >= 0
	}
	if d, ok := amount.ParseDuration(text); ok && d < 0 {
		return max(0, now.Add(d).UnixMilli()), true
	}
	t, valid := plan.TimeOf(text)
	return max(0, t.UnixMilli()), valid
}

// settledLanes is lanes, and retries while partitions have no leader or a new one.
func (c *Console) settledLanes(ctx context.Context, t kadm.TopicDetail, w *searchQuery, from, before string) (lanes []*partitionScan, back bool, err error) {
	for tries := range 4 {
		w.away, w.held = nil, nil
		lanes, back, err = c.lanes(ctx, t, w, from, before)
		code, ofBroker := errors.AsType[*kerr.Error](err)
		if len(w.away) == 0 && !(ofBroker && code.Retriable) || tries == 3 {
			break
		}
		if retry.Sleep(ctx, 100*time.Millisecond<<tries) != nil { // an election takes a moment
			return nil, false, ctx.Err()
		}
		now, err := c.topicNow(ctx, t.Topic)
		if err != nil {
			return nil, false, err
		}
		t = now
	}
	if len(lanes) == 0 && len(w.away) > 0 && errors.Is(err, kerr.LeaderNotAvailable) {
		err = leaderless(w.away)
	}
	return lanes, back, err
}

// leaderless returns the error for a request that needs partitions without a leader.
func leaderless(partitions []int32) error {
	return errNoLeader.with("No in-sync replica of these partitions is online, so they have no leader and cannot be read: %s.",
		strings.Trim(fmt.Sprint(partitions), "[]"))
}

// lanes returns the start position of each partition: that of the cursor, or of the parameter from.
func (c *Console) lanes(ctx context.Context, t kadm.TopicDetail, w *searchQuery, from, before string) (lanes []*partitionScan, back bool, err error) {
	at, then := cursor{}, (*int64)(nil)
	if before != "" {
		if at, err = parseCursor(before); err != nil {
			return nil, false, err
		}
		back = at.back
	}
	for _, p := range w.partitions {
		if _, exists := t.Partitions[p]; !exists {
			return nil, false, errNoTopic.with("Topic %s has no partition %d.", t.Topic, p)
		}
	}
	only := kadm.TopicDetails{t.Topic: t}
	offset := int64(-1)
	switch when, isTime := strings.CutPrefix(from, "time:"); {
	case at.at != nil, from == "oldest":
	case from == "newest", from == "":
		back = true
	case isTime:
		ms, valid := timeOf(when, time.Now())
		if !valid {
			return nil, false, errInvalid.with("from is %q; after time: come milliseconds since 1970, a time such as 2026-12-24T18:00:00+01:00, or -1h.", from)
		}
		then = &ms
	default:
		if offset, err = strconv.ParseInt(from, 10, 64); err != nil || offset < 0 {
			return nil, false, errInvalid.with("from is %q; it is newest, oldest, an offset, or time: and milliseconds since 1970.", from)
		}
	}
	o, err := c.offsetsOf(ctx, only)
	if err != nil {
		return nil, false, err
	}
	ends, begin := o.ends, map[kafka.TopicPartition]int64(nil)
	if w.committed { // up to the last stable offset
		if ends, err = c.offsetsAt(ctx, only, latestOffset, true); err != nil {
			return nil, false, err
		}
	}
	if then != nil {
		if begin, err = c.offsetsAt(ctx, only, *then, false); err != nil {
			return nil, false, err
		}
	}
	for _, p := range t.Partitions.Numbers() {
		if w.partitions != nil && !slices.Contains(w.partitions, p) {
			continue
		}
		tp := kafka.TopicPartition{Topic: t.Topic, Partition: p}
		start, known := o.starts[tp]
		end, knownEnd := ends[tp]
		if !known || !knownEnd {
			w.away = append(w.away, p)
			continue
		}
		if end < o.ends[tp] {
			w.held = append(w.held, p)
		}
		l := &partitionScan{partition: p, start: start, end: max(start, end), next: start}
		switch position, listed := at.at[p]; {
		case listed:
			l.next = position
		case at.at != nil:
			continue
		case back:
			l.next = l.end
		case then != nil:
			l.next = l.end
			if first, found := begin[tp]; found && first >= 0 { // else all records are older
				l.next = first
			}
		case offset >= 0:
			l.next = offset
		}
		l.next = min(max(l.next, l.start), l.end)
		lanes = append(lanes, l)
	}
	if len(lanes) == 0 && len(w.away) > 0 {
		return nil, false, kerr.LeaderNotAvailable
	}
	return lanes, back, nil
}
