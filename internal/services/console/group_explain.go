package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
)

// groupExplanation is the answer of GET /api/groups/{group}/explain.
type groupExplanation struct {
	Oldest   *int64       `json:"oldest"` // the timestamp of the oldest record that waits
	Findings []string     `json:"findings"`
	Events   []groupEvent `json:"events"`   // the newest first
	NoEvents string       `json:"noEvents"` // why the events are unknown

	// Finding replaces "up to date" if the last offset of a partition turns out to be an unread record.
	Finding *groups.Finding `json:"finding"`
}

type groupEvent struct {
	At   int64  `json:"at"`
	Text string `json:"text"`
}

// explainGroup answers with what takes more requests than the group's offsets: the age of its next records, open transactions, and the
// events that a Millrace coordinator keeps.
func (c *Console) explainGroup(r *call) (any, error) {
	g, _, err := c.backlogNow(r.ctx, r.PathValue("group"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
	defer cancel()
	v := groupExplanation{Findings: []string{}, Events: []groupEvent{}}
	var wg sync.WaitGroup
	wg.Go(func() { c.explainLag(ctx, g, &v) })
	e, err := c.eventsOf(ctx, g.Name)
	wg.Wait()
	if err != nil {
		v.NoEvents = err.Error()
		return v, nil
	}
	v.Findings = append(v.Findings, e.LatePolls(time.Now())...)
	for _, event := range slices.Backward(e.Events) {
		v.Events = append(v.Events, groupEvent{event.At.UnixMilli(), event.Text})
	}
	return v, nil
}

func (c *Console) eventsOf(ctx context.Context, group string) (*groups.Explanation, error) {
	s := c.cfg.Nodes
	if s == nil {
		return nil, errors.New("only a Millrace node keeps them, and the console has no address of its HTTP port (node.url)")
	}
	nodes := groups.Nodes{Client: cmp.Or(s.Client, http.DefaultClient), User: s.User, Password: s.Password}
	for url := range strings.SplitSeq(s.URL, ",") {
		nodes.URLs = append(nodes.URLs, strings.TrimSuffix(strings.TrimSpace(url), "/"))
	}
	return nodes.Explain(ctx, group)
}

// maxAges limits the partitions whose next record is read to measure its age. Those with the most lag are chosen.
const maxAges = 16

// explainLag reads the next records of a group, and adds what they show to an explanation.
func (c *Console) explainLag(ctx context.Context, g backlog, v *groupExplanation) {
	waiting := slices.DeleteFunc(slices.Clone(g.lags), func(l groups.Lag) bool { return l.Retained == nil || *l.Retained == 0 })
	slices.SortStableFunc(waiting, func(a, b groups.Lag) int { return cmp.Compare(*b.Retained, *a.Retained) })
	next := make(map[kafka.TopicPartition]int64)
	for _, l := range waiting[:min(len(waiting), maxAges)] {
		next[l.TopicPartition] = max(*l.Start, *cmp.Or(l.At, l.Start))
	}
	var oldest time.Time
	stamps := c.timestampsAt(ctx, next)
	before := c.watch.pace(g).Finding
	for i, l := range g.lags {
		at, read := stamps[l.TopicPartition]
		g.lags[i].Exact = read && !at.None
		if g.lags[i].Exact && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at.Time
		}
	}
	v.Oldest = millis(oldest)
	if before != nil && before.Condition == groups.UpToDate && v.Oldest != nil {
		c.fetchAssessments(ctx, g)
		v.Finding = c.watch.pace(g).Finding
	}
	if sentence := groups.BlockingTransaction(ctx, c.client, g.lags, stamps); sentence != "" {
		v.Findings = append(v.Findings, sentence)
	}
}

// timestampsAt is groups.TimestampsAt with a consumer of its own.
func (c *Console) timestampsAt(ctx context.Context, offsets map[kafka.TopicPartition]int64) map[kafka.TopicPartition]groups.Stamp {
	if len(offsets) == 0 {
		return nil
	}
	reader, err := transport.NewClient(slices.Concat(c.cfg.Kafka, groups.TimestampReader())...)
	if err != nil { // New has made a client of the same options
		return nil
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	return groups.TimestampsAt(ctx, reader, offsets)
}
