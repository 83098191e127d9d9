package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Promotion is the result of a completed promotion.
type Promotion struct {
	Link       string    `json:"link"`
	Topics     []string  `json:"topics"`
	Partitions int       `json:"partitions"`
	Groups     int       `json:"groups"` // whose offsets the last round has copied
	TookMs     int64     `json:"tookMs"`
	Findings   []Finding `json:"findings"` // what was left behind or has changed
	// Kinds has a result for every kind of state, unless all topics were promoted already.
	Kinds []KindResult `json:"kinds,omitempty"`
	// GroupsUnknown says that Groups is 0 because no broker has a report of the last synchronization.
	GroupsUnknown bool `json:"groupsUnknown,omitempty"`
}

// Incomplete reports whether the source has, or may have, records that are not here, although the promotion was not forced.
func (p *Promotion) Incomplete() bool { return len(blocking(p.Findings)) > 0 }

// NotReady is the error of a promotion whose wait has timed out. Nothing was promoted.
type NotReady struct{ Findings []Finding }

func (n *NotReady) Error() string {
	lines := []string{"nothing was promoted:"}
	for _, f := range n.Findings {
		lines = append(lines, "  "+f.String())
	}
	return strings.Join(lines, "\n")
}

// HasMembers reports whether members of a group at the source are among the obstacles.
func (n *NotReady) HasMembers() bool {
	return slices.ContainsFunc(n.Findings, func(f Finding) bool { return f.members })
}

// sourceTimeout is the timeout of requests to the source that a promotion can do without.
const sourceTimeout = 3 * time.Second

// Promote turns the link's read-only copies into ordinary topics of this cluster, and returns when they accept writes.
//
// Unless it is forced, it first waits for at most timeout until the source gets no more writes, all records are here, and the offsets of the
// groups are copied once more. waiting, if not nil, is told what it waits for. Promote may be called again after an interruption.
func (l *Link) Promote(ctx context.Context, c Choice, timeout time.Duration, waiting func([]Finding)) (*Promotion, error) {
	began := time.Now()
	topics, err := l.chosen(ctx, c.Topics)
	if err != nil {
		return nil, err
	}
	p := promoting{Link: l, Choice: c, chosen: topics, copies: topics.where(l.copies),
		done: &Promotion{Link: l.Name, Topics: topics.names(), Partitions: topics.partitions(), Findings: []Finding{}}}
	p.schemas = sync.OnceValue(func() findings { return l.checkSchemas(ctx, p.copies, c) })
	switch {
	case len(p.copies) == 0:
	case c.Force:
		err = p.takeStock(ctx)
	default:
		err = p.await(ctx, began.Add(timeout), waiting)
	}
	if err == nil {
		err = l.relink(ctx, p.copies, nil, kafka.TopicLink)
	}
	if err != nil {
		return nil, err
	}
	open := func(s map[string]string) bool { return s[kafka.TopicLink] == "" && s[kafka.TopicLinkOpening] == "" }
	err = awaitSettings(ctx, l.client, kmsg.ConfigResourceTypeTopic, topics.names(), open, kafka.TopicLink, kafka.TopicLinkOpening)
	if err != nil {
		return nil, fmt.Errorf("the topics are promoted, but not all partitions take writes yet; `millrace link status %s` shows them: %w", l.Name, err)
	}
	p.done.TookMs = time.Since(began).Milliseconds()
	p.rememberConnectors(ctx)
	if !c.Force {
		p.done.Findings = append(p.done.Findings, p.lateWrites(ctx, min(max(timeout, sourceTimeout), readTimeout))...)
	}
	return p.done, nil
}

type promoting struct {
	*Link
	Choice
	chosen, copies localTopics
	last           *sourceView // at the time of the decision; nil if it was forced
	done           *Promotion
	schemas        func() findings // compares them once
	ahead          []string        // the source connectors whose offsets are ahead of their records
}

func (p *promoting) await(ctx context.Context, until time.Time, waiting func([]Finding)) error {
	for {
		findings, err := p.try(ctx)
		if kafkaerr.Starting(err) && ctx.Err() == nil {
			findings, err = []Finding{{Text: err.Error(), Blocks: true}}, nil
		}
		obstacles := blocking(findings)
		switch {
		case err != nil:
			return err
		case len(obstacles) == 0:
			p.done.Findings = append(p.done.Findings, findings...)
			return nil
		case time.Now().After(until) || slices.ContainsFunc(obstacles, func(f Finding) bool { return f.Lasts }):
			return &NotReady{obstacles}
		case waiting != nil:
			waiting(obstacles)
		}
		if err := retry.Sleep(ctx, 2*pollEvery); err != nil {
			return err
		}
	}
}

// try copies the offsets between two snapshots. If nothing blocks, the source has not changed from before that until now.
func (p *promoting) try(ctx context.Context) ([]Finding, error) {
	e, err := p.gather(ctx, p.chosen, p.Choice)
	if err != nil {
		return nil, err
	}
	e.acting = true
	var schemas findings
	if e.now.away == nil {
		schemas = p.schemas()
	}
	if findings := append(p.evaluate(e), schemas...); len(blocking(findings)) > 0 {
		return findings, nil
	}
	if err := p.takeSecondSnapshot(ctx, e); err != nil {
		return nil, err
	}
	p.last, p.done.Groups = e.now.source, e.groups()
	all := append(p.evaluate(e), schemas...)
	p.done.Kinds = p.results(e, all)
	return all, nil
}

// noReport explains a count of zero groups. A link's report is only in the memory of its coordinator.
const noReport = "no broker has a report of the link's last synchronization, as after a restart, so groups are not counted, " +
	"and topics that were never replicated are not named. Offsets that were replicated are kept; `millrace group describe` shows them"

// takeStock notes what a forced promotion leaves behind. A source that still answers gives its offsets once more.
func (p *promoting) takeStock(ctx context.Context) (err error) {
	e := &evidence{Choice: p.Choice, acting: true, chosen: p.chosen, copies: p.copies}
	e.IgnoreGroups = true
	e.sharedIDs, e.noIDs = p.sharedProducerIDs(ctx, p.copies, sourceTimeout)
	local, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	e.now.starts, e.now.noStarts = p.starts(local, p.copies)
	brief, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	e.round, e.noRound = p.round(brief, p.Choice.Topics)
	if e.noRound == nil && e.round.Trouble != "" {
		e.noRound = errors.New(e.round.Trouble)
	}
	if e.noRound != nil {
		e.round, _ = p.lastRound(ctx) // it knows the topics that were never copied
	}
	p.done.Groups = e.groups()
	if e.noRound != nil && p.done.Groups == 0 && (e.round == nil || e.round.RoundMs < 0) {
		p.done.GroupsUnknown = true
		p.done.Findings = append(p.done.Findings, Finding{Text: noReport, Unknown: true})
	}
	e.now.source, e.now.away = p.describeSource(brief, p.chosen.names())
	err = withRetries(ctx, func() (err error) {
		e.now.copies, err = p.progress(ctx, p.copies)
		return err
	})
	if err != nil {
		return err
	}
	e.now.at = time.Now()
	e.before = e.now
	comparing, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	all := append(p.evaluate(e), p.checkSchemas(comparing, p.copies, p.Choice)...)
	p.done.Kinds = p.results(e, all)
	for _, f := range all {
		text, _, _ := strings.Cut(f.Text, "; `") // the advice comes too late
		p.done.Findings = append(p.done.Findings, Finding{Topic: f.Topic, Text: text, Unknown: f.Unknown})
	}
	if e.now.away != nil {
		const text = "records and offsets that the source accepted after the link lost contact with it are missing here"
		p.done.Findings = append(p.done.Findings, Finding{Text: text, Unknown: true},
			Finding{Text: "not checked: " + KindsWith(p.done.Kinds, NotChecked), Unknown: true})
	}
	p.done.Findings = append(p.done.Findings, p.checkConnectors(ctx, e)...)
	p.done.Findings = append(p.done.Findings, p.openTransactions(ctx)...)
	return nil
}

// openTransactions names the transactions that the promotion aborts. Other partitions may have got their commit.
func (p *promoting) openTransactions(ctx context.Context) (all []Finding) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	described, err := kadm.NewClient(p.client).DescribeProducers(ctx, p.copies.partitionSet())
	open := make(map[int64][]string)
	for _, partition := range described.SortedPartitions() {
		err = cmp.Or(err, partition.Err)
		for id, producer := range partition.ActiveProducers {
			if producer.CurrentTxnStartOffset >= 0 {
				open[id] = append(open[id], fmt.Sprintf("%s-%d from offset %d", partition.Topic, partition.Partition, producer.CurrentTxnStartOffset))
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(open)) {
		all = append(all, Finding{Text: fmt.Sprintf("the transaction of producer %d was open and is aborted in %s; other partitions may have it committed",
			id, strings.Join(open[id], ", "))})
	}
	if err != nil {
		all = append(all, Finding{Text: fmt.Sprintf("open transactions are aborted, and cannot all be named: %v", kafkaerr.Explain(err))})
	}
	return all
}

// lateWrites looks for records that reached the source while the copies were promoted. Nothing keeps its producers from that. It asks
// again for a while if the response may change.
func (p *promoting) lateWrites(ctx context.Context, timeout time.Duration) []Finding {
	for until := time.Now().Add(timeout); ; {
		all := p.checkLate(p.describeSource(ctx, p.chosen.names()))
		settled := !slices.ContainsFunc(all, func(f Finding) bool { return !f.Lasts })
		if settled || time.Now().After(until) || retry.Sleep(ctx, 2*pollEvery) != nil {
			for i := range all {
				all[i].Lasts = true
			}
			return all
		}
	}
}

func (p *promoting) checkLate(now *sourceView, away error) (all findings) {
	const unknown = "it is not known whether the source took records during the promotion: "
	const took = "the source took %s during the promotion"
	if away != nil {
		all.fail("", unknown, away)
		return all
	}
	for _, t := range p.chosen {
		switch n, err := p.uncopied(t, now); {
		case err != nil:
			all.fail(t.name, unknown, err)
		case n > 0 && now.topics[t.name].Link != "": // in a swap, its leader epochs may have been read before they rose
			all.waitFor(t.name, took, amount.Of(n, "record"))
		case n > 0:
			all.refuse(t.name, took, amount.Of(n, "record"))
		}
	}
	for _, note := range now.Notes {
		if strings.HasPrefix(note, linkproto.UncommittedLate) {
			all.refuse("", "%s", note)
		}
	}
	return all
}

// uncopied counts the offsets of the source after those that a promoted topic is known to have copied.
func (p *promoting) uncopied(t localTopic, now *sourceView) (n int64, _ error) {
	theirs, err := now.topic(t.name)
	if err != nil {
		return 0, err
	}
	if theirs.TopicID != t.id && !theirs.TopicID.IsZero() {
		return 0, errors.New("the source has another topic of this name")
	}
	for i, is := range theirs.SourcePartitions {
		copied := is.PromotedAt
		switch {
		case i >= t.partitions:
			copied = 0
		case p.Link.copies(t) == nil: // this call has promoted it, and had found the ends equal
			was := p.last.topics[t.name].SourcePartitions[i]
			if theirs.Link != "" && is.LeaderEpoch/promotedEpoch > was.LeaderEpoch/promotedEpoch { // it follows the promoted topic
				continue
			}
			copied = max(copied, was.EndOffset)
		case copied < 0:
			return 0, errors.New("an earlier command began it")
		}
		n += max(0, is.EndOffset-copied)
	}
	return n, nil
}
