package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Plan is the result of checking a promotion without performing it.
type Plan struct {
	Link       string    `json:"link"`
	Topics     []string  `json:"topics"`
	Partitions int       `json:"partitions"`
	Groups     int       `json:"groups"`
	Ready      bool      `json:"ready"` // no finding blocks
	Findings   []Finding `json:"findings"`
	// Kinds has a result for every kind of state, unless all topics are promoted already.
	Kinds []KindResult `json:"kinds,omitempty"`
}

// Choice is what is to be promoted, and how.
type Choice struct {
	Topics        []string // none: all copies of the link, and no topic that it matches may be missing
	IgnoreMembers bool     // groups may have members at the source
	IgnoreGroups  bool     // groups that the link does not copy may lose their offsets
	IgnoreSchemas bool     // schema ids may mean other schemas in this cluster's registry
	// IgnoreProducerIDs says that no two running producers share an id, although the partitions of both clusters remember one.
	IgnoreProducerIDs bool
	IgnoreUnchecked   bool // kinds of state may stay unchecked
	FromBackup        bool // the source has no groups but those that the link copies, and no members
	Force             bool // nothing is waited for

	// surveying says that Topics has all copies, and that no promotion is planned yet.
	surveying bool
}

// standStill is how long the end offsets at the source must stay unchanged.
const standStill = time.Second

// Plan runs the checks of Promote, and promotes nothing.
func (l *Link) Plan(ctx context.Context, c Choice) (*Plan, error) {
	topics, err := l.chosen(ctx, c.Topics)
	if err != nil {
		return nil, err
	}
	p := &Plan{Link: l.Name, Topics: topics.names(), Partitions: topics.partitions(), Ready: true, Findings: []Finding{}}
	if len(topics.where(l.copies)) == 0 {
		return p, nil
	}
	e, err := l.gather(ctx, topics, c)
	if err == nil {
		err = l.takeSecondSnapshot(ctx, e)
	}
	if err != nil {
		return nil, err
	}
	p.Findings, p.Groups = l.evaluate(e), e.groups()
	if e.now.away == nil {
		p.Findings = append(p.Findings, l.checkSchemas(ctx, e.copies, c)...)
	}
	p.Ready, p.Kinds = len(blocking(p.Findings)) == 0, l.results(e, p.Findings)
	return p, nil
}

// Behind names what stays behind or changes if all copies are promoted some day. It leaves out what only concerns that moment.
func (l *Link) Behind(ctx context.Context) ([]Finding, error) {
	return l.compareCopies(ctx, Choice{IgnoreGroups: true, IgnoreUnchecked: true})
}

// compareCopies returns the lasting findings about all copies.
func (l *Link) compareCopies(ctx context.Context, c Choice) (findings, error) {
	all, err := l.topics(ctx)
	if all = all.where(l.copies); err != nil || len(all) == 0 {
		return nil, err
	}
	c.Topics, c.surveying = all.names(), true
	lasting, err := l.lasting(ctx, all, c)
	if err != nil {
		return nil, err
	}
	return append(lasting, l.checkSchemas(ctx, all, c)...), nil
}

// lasting returns the findings of one snapshot that do not pass.
func (l *Link) lasting(ctx context.Context, topics localTopics, c Choice) ([]Finding, error) {
	e, err := l.gather(ctx, topics, c)
	switch {
	case err != nil:
		return nil, err
	case e.now.away != nil:
		return nil, e.now.away
	case e.noRound != nil:
		return nil, e.noRound
	}
	all := findings(slices.DeleteFunc(l.evaluate(e), func(f Finding) bool { return f.passing }))
	for _, note := range e.now.source.Notes {
		if strings.HasPrefix(note, linkproto.Chained) {
			all.note("", "%s; that cluster may have further records, so run `millrace link verify` at the source too", note)
		}
		if strings.HasPrefix(note, linkproto.GroupsUnknown) && !c.IgnoreGroups { // evaluate only waits for them
			all.noteUnverified("", "%s", note)
		}
	}
	return all, nil
}

// chosen returns the topics of a promotion.
func (l *Link) chosen(ctx context.Context, names []string) (localTopics, error) {
	all, err := l.topics(ctx)
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		return all.choose(names, l.copiesOrOpens)
	}
	if all = all.where(l.copiesOrOpens); len(all) == 0 {
		return nil, refusef("the link %s has no copies", l.Name)
	}
	return all, nil
}

// snapshot is both sides at one time. The source is read first: where the ends are equal, this side had everything then.
type snapshot struct {
	at     time.Time
	source *sourceView
	away   error // in place of source
	copies []Topic
	// starts are the first offsets of the copies, read before the source's: a copy deletes records only after its source has.
	starts   map[kafka.TopicPartition]int64
	noStarts error // some of them are missing
}

// starts returns the first offsets of topics here, with an error unless it has those of all partitions.
func (l *Link) starts(ctx context.Context, topics localTopics) (map[kafka.TopicPartition]int64, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	details, err := kadm.NewClient(l.client).ListTopics(ctx, topics.names()...)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	starts, err := offsets.Leaders{Client: l.client}.Known(ctx, details, kafka.TimestampEarliest)
	if err != nil {
		return starts, kafkaerr.Explain(err)
	}
	for _, t := range topics {
		for p := range int32(t.partitions) {
			if _, known := starts[kafka.TopicPartition{Topic: t.name, Partition: p}]; !known {
				return starts, fmt.Errorf("partition %d of %s: %w", p, t.name, kafkaerr.Explain(kerr.LeaderNotAvailable))
			}
		}
	}
	return starts, nil
}

func (l *Link) takeSnapshot(ctx context.Context, e *evidence) (k snapshot, err error) {
	k.starts, k.noStarts = l.starts(ctx, e.copies)
	k.source, k.away = l.describeSource(ctx, e.chosen.names())
	if k.at = time.Now(); k.away != nil && ctx.Err() != nil {
		return k, k.away
	}
	k.copies, err = l.progress(ctx, e.copies)
	return k, err
}

// gather looks at both sides, and then has the link copy the offsets of the groups once more.
func (l *Link) gather(ctx context.Context, topics localTopics, c Choice) (e *evidence, err error) {
	e = &evidence{Choice: c, chosen: topics, copies: topics.where(l.copies)}
	if e.before, err = l.takeSnapshot(ctx, e); err != nil {
		return nil, err
	}
	e.sharedIDs, e.noIDs = l.sharedProducerIDs(ctx, e.copies, brokerTimeout)
	if e.now = e.before; e.now.away != nil || l.paused() { // a paused link copies no offsets
		e.round, e.noRound = l.lastRound(ctx)
		return e, nil
	}
	only := c.Topics
	if c.surveying { // the brokers then report this round in the status
		only = nil
	}
	if e.round, e.noRound = l.round(ctx, only); errors.Is(e.noRound, kerr.ClusterAuthorizationFailed) { // a user who may only look
		e.round, e.noRound = l.lastRound(ctx)
	}
	var shares []string
	e.offsets, shares = l.localOffsets(ctx, e.now.source)
	e.localShares = l.localShares(ctx, e.now.source, shares)
	return e, nil
}

// takeSecondSnapshot takes a snapshot when the ends have had time to move. They cannot in a planned swap, where the source's topics are copies of ours.
func (l *Link) takeSecondSnapshot(ctx context.Context, e *evidence) (err error) {
	if e.before.away != nil {
		return nil
	}
	maybeChained := strings.Contains(strings.Join(e.before.source.Notes, "\n"), linkproto.MaybeChained)
	if maybeChained || slices.ContainsFunc(e.before.source.SourceTopics, func(t sourceTopic) bool { return t.Link == "" }) {
		if err := retry.Sleep(ctx, standStill-time.Since(e.before.at)); err != nil {
			return err
		}
	}
	e.now, err = l.takeSnapshot(ctx, e)
	return err
}

// lastRound returns what the coordinator of the link found when it last looked by itself.
func (l *Link) lastRound(ctx context.Context) (*report, error) {
	hasRound := func(r *report) bool { return r.RoundMs >= 0 || r.Trouble != "" }
	reports, err := l.reports(ctx)
	if err != nil && !slices.ContainsFunc(reports, hasRound) {
		// A request about a silent source times out and closes its connection, which can fail the next request too.
		reports, err = l.reports(ctx)
	}
	if len(reports) == 0 {
		return nil, err
	}
	last := &report{Trouble: "no broker has reported a round", RoundMs: -1}
	for _, r := range reports {
		if hasRound(r) {
			last = r
		}
	}
	return last, nil
}

// reports asks every broker about the link. An error may come with the reports of the others.
func (l *Link) reports(ctx context.Context) ([]*report, error) {
	return queryAll(ctx, l.client, func(ctx context.Context, broker *kgo.Broker) (*report, error) {
		return l.query(ctx, broker, wire.DescribeConfigsRequestLink{})
	})
}

// localOffsets returns the offsets here of the groups that the link copies, and of the source's others. A group whose offsets cannot be
// read counts as one without. shares names the share groups among them, whose start offsets need another request.
func (l *Link) localOffsets(ctx context.Context, source *sourceView) (_ kadm.FetchOffsetsResponses, shares []string) {
	copied, theirs := linkproto.PatternsOf(l.Settings, kafka.LinkGroups), source.groupTopics()
	if len(copied) == 0 && len(theirs) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	admin := kadm.NewClient(l.client)
	listed, _ := admin.ListGroups(ctx) // first, since a question about offsets creates the topic of the groups
	groups := slices.DeleteFunc(listed.Groups(), func(id string) bool { return !copied.Match(id) && theirs[id] == nil })
	if len(groups) == 0 { // also if the list has failed, or hides groups from this user
		return kadm.FetchOffsetsResponses{}, nil // with nil, checkRound would not look for missing offsets
	}
	shares = slices.DeleteFunc(slices.Clone(groups), func(id string) bool { return listed[id].ProtocolType != shareProtocol })
	return admin.FetchManyOffsets(ctx, groups...), shares
}
