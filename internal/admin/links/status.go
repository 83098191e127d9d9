package links

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// State is the replication state of a topic or partition that a link copies.
type State string

// The states, from good to bad.
const (
	Copying    State = "copying"
	Opening    State = "opening"    // it is promoted, and will accept writes shortly
	Closing    State = "closing"    // it was linked back, and writes and transactions in progress are finishing
	Restarting State = "restarting" // it is being emptied, to be replicated again
	Paused     State = "paused"
	Waiting    State = "waiting" // for the source or for a leader; it resumes automatically
	Stopped    State = "stopped" // it needs a decision
	NotCopied  State = "not copied"
)

func worse(a, b State) bool {
	order := []State{Copying, Opening, Closing, Restarting, Paused, Waiting, Stopped, NotCopied}
	return slices.Index(order, a) > slices.Index(order, b)
}

// Status is the replication progress of a link.
type Status struct {
	Link          string   `json:"link"`
	Source        string   `json:"source"` // its bootstrap servers
	SourceID      string   `json:"sourceClusterId"`
	TopicPatterns string   `json:"topicPatterns"`
	GroupPatterns string   `json:"groupPatterns"`
	Sync          string   `json:"sync"` // link.sync
	Paused        bool     `json:"paused"`
	Problem       string   `json:"trouble"` // of the link as a whole
	Topics        []Topic  `json:"topics"`
	Groups        []Group  `json:"groups"`
	Writers       []Writer `json:"refusedWriters"`
	Left          []string `json:"left"` // topics that were promoted or deleted here
	// SyncedMs is the age of the last complete synchronization of topics, offsets, ACLs and quotas; nil if there was none.
	SyncedMs *int64 `json:"syncedMs"`
	// Unverified lists what the checks of a promotion cannot decide.
	Unverified []string `json:"doubts,omitempty"`
	// Standby is set by Assess, for a link in standby mode.
	Standby *Readiness `json:"standby,omitempty"`

	unready  []string // see linkproto.Unready
	remarks  []string // see linkproto.Remark
	unlisted []string // topics that the link reports without a problem, and that are not among Topics
}

// Topic is a copy, or a topic of the source that matches the patterns and is not copied.
type Topic struct {
	Topic       string      `json:"topic"`
	State       State       `json:"state"`    // of its worst partition
	Behind      *int64      `json:"behind"`   // offsets; nil unless all partitions know it
	BehindMs    int64       `json:"behindMs"` // since a partition last had all that the source has
	Missed      int64       `json:"missed"`   // offsets that the source deleted before they were copied
	Lost        int64       `json:"lost"`     // offsets that object storage lacks here
	MaxTruncate int64       `json:"cut"`      // what Resume needs
	Groups      int         `json:"groups"`
	Note        string      `json:"note"`
	Partitions  []Partition `json:"partitions"`
}

// Partition is what the leader of a copy reports.
type Partition struct {
	Partition int32  `json:"partition"`
	State     State  `json:"state"`
	End       *int64 `json:"end"` // the high watermark here
	SourceEnd *int64 `json:"sourceEnd"`
	Behind    *int64 `json:"behind"`
	BehindMs  int64  `json:"behindMs"`
	Note      string `json:"note"`
}

// Group is a group whose offsets the link copies.
type Group struct {
	Group   string   `json:"group"`
	Topics  []string `json:"topics"`
	Pending int32    `json:"pending"` // partitions whose offset here is not yet that of the source
	Note    string   `json:"note"`
}

// Writer is a client that has tried to write to a copy in the last minutes.
type Writer struct {
	Topic     string `json:"topic"`
	Client    string `json:"client"`
	Principal string `json:"principal"`
	Host      string `json:"host"`
}

// Status asks all brokers of this cluster. It does not wait for the source. With names it is limited to those topics.
func (l *Link) Status(ctx context.Context, topics ...string) (*Status, error) {
	reports, err := l.reports(ctx)
	if len(reports) == 0 {
		return nil, err
	}
	s, err := l.status(ctx, reports)
	if err != nil {
		return nil, err
	}
	for i := range s.Topics {
		s.Topics[i].forgetStaleLag()
	}
	if len(topics) > 0 {
		err = s.limit(topics)
	}
	return s, err
}

// forgetStaleLag makes the lag of a paused copy unknown. Its leader knows the end of the source only as of the pause.
func (t *Topic) forgetStaleLag() {
	for i, p := range t.Partitions {
		if p.State == Paused {
			t.Behind, t.Partitions[i].Behind, t.Partitions[i].SourceEnd = nil, nil, nil
		}
	}
}

func (l *Link) status(ctx context.Context, reports []*report) (*Status, error) {
	all, err := l.topics(ctx)
	if err != nil {
		return nil, err
	}
	s := &Status{Link: l.Name, Source: l.Settings[kafka.LinkServers], SourceID: l.Settings[kafka.LinkClusterID], Left: l.Left(),
		TopicPatterns: l.Settings[kafka.LinkTopics], GroupPatterns: l.Settings[kafka.LinkGroups], Paused: l.paused(),
		Sync: l.Settings[linkproto.SyncKey], Groups: []Group{}, Writers: []Writer{}}
	if s.Topics, err = l.progress(ctx, all.where(l.copiesOrOpens)); err != nil {
		return nil, err
	}
	s.add(reports)
	return s, nil
}

func (s *Status) limit(topics []string) error {
	for _, name := range topics {
		if !slices.ContainsFunc(s.Topics, func(t Topic) bool { return t.Topic == name }) {
			return refusef("it does not copy a topic %q", name)
		}
	}
	named := func(topic string) bool { return slices.Contains(topics, topic) }
	s.Topics = slices.DeleteFunc(s.Topics, func(t Topic) bool { return !named(t.Topic) })
	s.Groups = slices.DeleteFunc(s.Groups, func(g Group) bool { return !slices.ContainsFunc(g.Topics, named) })
	s.Writers = slices.DeleteFunc(s.Writers, func(w Writer) bool { return !named(w.Topic) })
	return nil
}

// Refresh has the link look for new topics and offsets at once, and returns the status after that. A link looks by itself every few seconds.
func (l *Link) Refresh(ctx context.Context) (*Status, error) {
	if l.paused() {
		return l.Status(ctx)
	}
	r, err := l.round(ctx, nil)
	if err != nil {
		return nil, err
	}
	var copied []string
	for _, t := range r.LinkedTopics {
		if t.Note == "" && r.Trouble == "" {
			copied = append(copied, t.Name)
		}
	}
	if err := l.awaitLinked(ctx, copied); err != nil {
		return nil, err
	}
	return l.status(ctx, []*report{r})
}

func (l *Link) awaitLinked(ctx context.Context, topics []string) error {
	linked := func(s map[string]string) bool { return s[kafka.TopicLink] == l.Name }
	return awaitSettings(ctx, l.client, kmsg.ConfigResourceTypeTopic, topics, linked, kafka.TopicLink)
}

// add takes in what the brokers report about the link.
func (s *Status) add(reports []*report) {
	indexes := make(map[string]int)
	for i, t := range s.Topics {
		indexes[t.Topic] = i
	}
	for _, r := range reports {
		s.Problem = cmp.Or(s.Problem, r.Trouble)
		s.unready = append(s.unready, notesOf(r, linkproto.Unready)...)
		s.Unverified = append(s.Unverified, notesOf(r, linkproto.Unverified)...)
		s.remarks = append(s.remarks, notesOf(r, linkproto.Remark)...)
		if r.RoundMs >= 0 {
			s.SyncedMs = &r.RoundMs
		}
		for _, t := range r.LinkedTopics {
			if i, copied := indexes[t.Name]; copied {
				s.Topics[i].note(t.Note)
			} else if t.Note != "" {
				note := strings.TrimPrefix(t.Note, string(NotCopied)+": ")
				s.Topics = append(s.Topics, Topic{Topic: t.Name, State: NotCopied, Note: note, Partitions: []Partition{}})
			} else {
				s.unlisted = append(s.unlisted, t.Name)
			}
		}
		for _, g := range r.CopiedGroups {
			s.Groups = append(s.Groups, Group{g.GroupID, g.Topics, g.Pending, g.Note})
			for _, topic := range g.Topics {
				if i, copied := indexes[topic]; copied {
					s.Topics[i].Groups++
				}
			}
		}
		for _, w := range r.Writers {
			if one := (Writer{w.Topic, w.ClientID, w.Principal, w.Host}); !slices.Contains(s.Writers, one) {
				s.Writers = append(s.Writers, one)
			}
		}
	}
	s.Unverified = slices.Compact(s.Unverified) // every broker notes that it hides names from the caller
	slices.SortFunc(s.Topics, func(a, b Topic) int { return strings.Compare(a.Topic, b.Topic) })
	slices.SortFunc(s.Groups, func(a, b Group) int { return strings.Compare(a.Group, b.Group) })
	slices.SortFunc(s.Writers, func(a, b Writer) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), strings.Compare(a.Client, b.Client), strings.Compare(a.Host, b.Host))
	})
}

// notesOf returns the notes of a round that have a prefix, without it.
func notesOf(r *report, prefix string) (texts []string) {
	if r.Source == nil {
		return nil
	}
	for _, note := range r.Source.Notes {
		if text, has := strings.CutPrefix(note, prefix); has {
			texts = append(texts, text)
		}
	}
	return texts
}

// note takes in what the coordinator says about a topic. It knows more than a partition that waits.
func (t *Topic) note(text string) {
	if text != "" && (t.Note == "" || t.State == Waiting) {
		t.Note = text
	}
}

// leaderReport is what the leader of a linked partition adds to DescribeLogDirs.
type leaderReport struct {
	*wire.DescribeLogDirsResponseLink
	lost int64 // offsets in holes of its object storage
}

// Values of a leaderReport: metadata.LinkState and linklead.StopCause.
const (
	stateOpening, stateRestarting, stateClosing = 2, 3, 4

	stopNone, stopPaused, stopDiverged, stopRecreated, stopStale = 0, 1, 3, 4, 5
)

// progress asks the leaders of topics.
func (l *Link) progress(ctx context.Context, topics localTopics) ([]Topic, error) {
	all := []Topic{}
	if len(topics) == 0 {
		return all, nil
	}
	reports, err := leaderReports(ctx, l.client, topics)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		all = append(all, l.summarize(t, reports))
	}
	return all, nil
}

func leaderReports(ctx context.Context, client *kgo.Client, topics localTopics) (map[kafka.TopicPartition]*leaderReport, error) {
	request := wire.DescribeLogDirsRequest{Rates: true} // asks for the private tags
	for _, t := range topics {
		numbers := make([]int32, t.partitions)
		for i := range numbers {
			numbers[i] = int32(i)
		}
		request.Topics = append(request.Topics, wire.DescribeLogDirsRequestTopics{Topic: t.name, Partitions: numbers})
	}
	responses, err := queryAll(ctx, client, func(ctx context.Context, broker *kgo.Broker) (r wire.DescribeLogDirsResponse, err error) {
		err = call(ctx, broker, kmsg.NewPtrDescribeLogDirsRequest(), &request, &r)
		return r, cmp.Or(err, kafkaerr.Code(int16(r.ErrorCode), nil))
	})
	if len(responses) == 0 {
		if kafkaerr.Starting(err) {
			err = fmt.Errorf("no broker here has reported how far the copies are: %w", err)
		}
		return nil, err
	}
	reports := make(map[kafka.TopicPartition]*leaderReport)
	for _, response := range responses {
		lost := make(map[kafka.TopicPartition]int64)
		for _, h := range response.TierHoles {
			lost[kafka.TopicPartition{Topic: h.Topic, Partition: h.Partition}] += h.To - h.From
		}
		for _, dir := range response.Results {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					// While the leader changes two brokers may report.
					tp := kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}
					if p.Link != nil && (reports[tp] == nil || reports[tp].HighWatermark < p.Link.HighWatermark) {
						reports[tp] = &leaderReport{p.Link, lost[tp]}
					}
				}
			}
		}
	}
	return reports, nil
}

func (l *Link) summarize(local localTopic, reports map[kafka.TopicPartition]*leaderReport) Topic {
	t := Topic{Topic: local.name, State: Copying, Behind: new(int64), Partitions: make([]Partition, local.partitions)}
	restart := false
	for i := range t.Partitions {
		r := reports[kafka.TopicPartition{Topic: local.name, Partition: int32(i)}]
		p := l.partitionOf(local, r)
		p.Partition = int32(i)
		t.Partitions[i], t.BehindMs = p, max(t.BehindMs, p.BehindMs)
		if worse(p.State, t.State) {
			t.State, t.Note = p.State, p.Note
		}
		if p.Behind == nil {
			t.Behind = nil
		} else if t.Behind != nil {
			*t.Behind += *p.Behind
		}
		if r != nil {
			t.Lost += r.lost
			t.Missed, t.MaxTruncate, restart = t.Missed+r.Missed, max(t.MaxTruncate, r.Cut), restart || r.Stop == stopRecreated || r.Stop == stopStale
		}
	}
	switch {
	case restart, t.State == Stopped && t.MaxTruncate > 0 && local.tiered():
		t.Note += fmt.Sprintf("; `millrace link restart %s %s` deletes the records here and copies it anew, "+
			"and a forced promotion keeps them", l.Name, t.Topic)
	case t.State == Stopped && t.MaxTruncate > 0:
		t.Note += fmt.Sprintf("; `millrace link resume %s %s --cut %d` deletes them, and a forced promotion keeps them", l.Name, t.Topic, t.MaxTruncate)
	case t.Note == "" && t.Lost > 0:
		t.Note = l.lostNote(t)
	case t.Note == "" && t.Missed > 0:
		t.Note = missedNote(t)
	}
	return t
}

func missedNote(t Topic) string {
	text := fmt.Sprintf("the source deleted %s before they were copied", amount.Of(t.Missed, "record"))
	if copyrules.RoleOf(t.Topic) == copyrules.Repartition {
		text += ", which is harmless if a streams application had processed them"
	}
	return text
}

func (l *Link) lostNote(t Topic) string {
	return fmt.Sprintf("object storage lacks %s of the copy; put the objects back, or `millrace link restart %s %s` deletes the records "+
		"here and copies the topic anew", amount.Of(t.Lost, "record"), l.Name, t.Topic)
}

// partitionOf reads the report of a leader, nil for none. The settings of the topic come first: a leader follows them a moment later.
func (l *Link) partitionOf(t localTopic, r *leaderReport) (p Partition) {
	if r != nil {
		p.End, p.BehindMs = &r.HighWatermark, r.BehindMs
		if r.SourceEnd >= 0 {
			p.SourceEnd, p.Behind = &r.SourceEnd, new(max(0, r.SourceEnd-r.HighWatermark))
		}
	}
	switch {
	case l.opening(t), r != nil && r.State == stateOpening:
		p.State = Opening
	case r != nil && r.State == stateRestarting:
		p.State = Restarting
	case config.IsTrue(t.settings[kafka.TopicLinkRestart]):
		p.State = Restarting
		if t.settings[kafka.TopicLinkSince] != "" {
			p.Note = "during a planned switchover, the restart waits until the other cluster is promoted"
		}
	case r != nil && r.State == stateClosing:
		p.State, p.Note = Closing, r.Reason
	case config.IsTrue(t.settings[kafka.LinkPaused]), l.paused(): // without its own setting it copies records, but no offsets
		p.State = Paused
	case r == nil:
		p.State, p.Note = Waiting, "a partition has no leader here"
	case r.Stop == stopNone, r.Stop == stopPaused:
		p.State = Copying
	case r.Stop == stopDiverged && r.Cut <= t.allowedTruncation():
		p.State, p.Note = Waiting, "records that the source lacks are being cut"
	case r.Stop == stopDiverged, r.Stop == stopRecreated, r.Stop == stopStale:
		p.State = Stopped
		p.Note, _, _ = strings.Cut(r.Reason, ": `") // without the leader's advice, which knows one partition only
	default:
		p.State, p.Note = Waiting, r.Reason
	}
	return p
}
