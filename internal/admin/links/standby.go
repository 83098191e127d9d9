package links

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Role is the part that a cluster has in a standby pair.
type Role string

// The roles.
const (
	Active  Role = "active"  // the link has no copies, and waits for `link back`
	Passive Role = "passive" // this cluster is the standby
)

// Readiness says whether the clients could fail over to this cluster now, and what they would lose.
type Readiness struct {
	Role Role `json:"role"`
	// Ready says that no finding blocks. In the active cluster, it says that the other one has all topics.
	Ready bool `json:"ready"`
	// Unknown says that something could not be compared, so a failover may lose more although no finding blocks.
	Unknown bool `json:"unknown"`
	// Behind counts the offsets that are known not to be copied, and BehindMs is the longest lag of a partition.
	Behind   int64     `json:"behind"`
	BehindMs int64     `json:"behindMs"`
	Findings []Finding `json:"findings"`
}

// comparisonTimeout bounds the wait for a source that may have been lost. It is short if the link already reports that it cannot
// synchronize or copy, because the standby is then not ready in any case.
func (l *Link) comparisonTimeout(ctx context.Context) time.Duration {
	if s, err := l.Status(ctx); err == nil && s.halted() { // Assess asks again, and returns that error
		return 10 * time.Second
	}
	return 45 * time.Second
}

// halted reports whether the link makes no progress. Copies notice a silent source sooner than the link's coordinator does.
func (s *Status) halted() bool {
	some := func(state State) bool {
		return slices.ContainsFunc(s.Topics, func(t Topic) bool { return t.State == state })
	}
	return s.Problem != "" || (some(Waiting) && !some(Copying))
}

func (l *Link) standby() bool { return linkproto.IsStandby(l.Settings) }

// RulesReplaced lists the ACLs and quotas that a link in standby mode would delete or overwrite after a change of its settings.
// The link need not exist.
func RulesReplaced(ctx context.Context, client *kgo.Client, name string, set map[string]string, unset []string) ([]string, error) {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.ValidateOnly = true
	request.Resources = []resourceChange{change(resourceLink, name, set, unset...)}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(response.Resources) != 1 {
		return nil, errors.New("the broker's response says nothing about the link")
	}
	result := response.Resources[0]
	if result.ErrorCode != 0 || result.ErrorMessage == nil || *result.ErrorMessage == "" {
		return nil, kafkaerr.Code(result.ErrorCode, result.ErrorMessage)
	}
	return strings.Split(*result.ErrorMessage, "\n"), nil
}

// RulesReplaced is the function of that name for this link.
func (l *Link) RulesReplaced(ctx context.Context, set map[string]string, unset []string) ([]string, error) {
	return RulesReplaced(ctx, l.client, l.Name, set, unset)
}

// Assess is Status, and adds the readiness of a link in standby mode. That has the checks of a promotion, except those that fail merely
// because clients are running. A source that cannot be reached counts as not ready.
func (l *Link) Assess(ctx context.Context) (*Status, error) {
	if !l.standby() {
		return l.statusWithUnverified(ctx)
	}
	brief, cancel := context.WithTimeout(ctx, l.comparisonTimeout(ctx))
	defer cancel()
	all, err := l.compareCopies(brief, Choice{})
	if err != nil {
		all.waitFor("", "the clusters cannot be compared: %v", explainSilence(err))
	}
	if config.IsTrue(l.Settings[linkproto.ActiveKey]) && !l.paused() {
		l.awaitCopies(brief)
	}
	s, err := l.Status(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := l.topics(ctx)
	if err != nil {
		return nil, err
	}
	hidden, err := l.noteHiddenTopics(ctx, s, topics)
	if err != nil {
		return nil, err
	}
	role := Passive
	switch {
	case len(topics.where(l.copies)) > 0:
	case config.IsTrue(l.Settings[linkproto.ActiveKey]), slices.ContainsFunc(topics, l.promoted):
		role = Active
	case !hidden && !slices.Contains(s.Unverified, linkproto.NamesHidden):
		all.waitFor("", "the link has no copies; a topic that its user may not describe at the source is hidden from it")
	}
	l.checkSyncAge(&all, s)
	s.Standby = s.readiness(role, all)
	return s, nil
}

// noteHiddenTopics adds an unverified item if the link reports topics that the caller may not see, and returns whether it has. visible are the
// topics that the caller sees.
func (l *Link) noteHiddenTopics(ctx context.Context, s *Status, visible localTopics) (bool, error) {
	names := visible.names()
	absent := slices.DeleteFunc(slices.Clone(s.unlisted), func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	})
	if len(absent) == 0 {
		return false, nil
	}
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range absent {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, l.client)
	if err != nil {
		return false, err
	}
	hidden := slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.UnknownTopicOrPartition.Code })
	if len(hidden) > 0 {
		s.Unverified = append(s.Unverified, "you may not see "+amount.Of(int64(len(hidden)), "topic")+" of the link; "+
			"the state and lag of a topic need DESCRIBE and DESCRIBE_CONFIGS on it in this cluster")
	}
	return len(hidden) > 0, nil
}

// explainSilence replaces the timeout of a question that a broker passes on to the source. Its text would name only that broker.
func explainSilence(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return errors.New("no answer has come from the source in time; check that it runs, and that the brokers here can reach it")
	}
	return err
}

// awaitCopies refreshes the report of the active cluster, and gives its standby the time to notice a new topic.
// A user who may not start a round gets the last report.
func (l *Link) awaitCopies(ctx context.Context) {
	for deadline := time.Now().Add(followersTimeout); ; {
		r, err := l.round(ctx, nil)
		if err != nil || r.Trouble != "" || len(notesOf(r, linkproto.Unready)) == 0 {
			return
		}
		if time.Now().After(deadline) || retry.Sleep(ctx, 10*pollEvery) != nil {
			return
		}
	}
}

// statusWithUnverified is Status with the unverified items that the link's coordinator does not report.
func (l *Link) statusWithUnverified(ctx context.Context) (*Status, error) {
	s, err := l.Status(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := l.topics(ctx)
	if err == nil {
		_, err = l.noteHiddenTopics(ctx, s, topics)
	}
	var shared findings
	ids, _ := l.sharedProducerIDs(ctx, topics.where(l.copies), sourceTimeout) // a promotion names what it cannot read
	checkProducerIDs(&shared, ids, nil, Choice{IgnoreProducerIDs: true})
	for _, f := range shared {
		s.Unverified = append(s.Unverified, f.Text)
	}
	return s, err
}

func (l *Link) checkSyncAge(all *findings, s *Status) {
	refreshMs, _ := config.ParseInt64(l.Settings["link.refresh.ms"]) // the brokers have checked it
	switch {
	case s.SyncedMs == nil && s.Problem == "":
		all.noteUnverified("", "the link has yet to synchronize offsets, ACLs and quotas")
	case s.SyncedMs != nil && *s.SyncedMs > refreshMs+linkproto.MaxStandbyLag.Milliseconds():
		all.waitFor("", "offsets, ACLs and quotas were last synchronized %s ago", amount.Millis(*s.SyncedMs).Round(time.Second))
	}
}

// readiness adds the state of the link to the findings of a comparison with its source.
func (s *Status) readiness(role Role, all findings) *Readiness {
	r := &Readiness{Role: role}
	all = slices.DeleteFunc(all, func(f Finding) bool {
		return slices.Contains(s.unready, f.Text) || slices.Contains(s.Unverified, f.Text)
	})
	for _, text := range s.unready {
		all.refuse("", "%s", text)
	}
	for _, text := range s.Unverified {
		all.noteUnverified("", "%s", text)
	}
	for _, text := range s.remarks {
		all.note("", "%s", text)
	}
	for i, f := range all {
		r.Unknown = r.Unknown || f.Unknown
		if f.unready {
			all[i].Blocks, all[i].Lasts = true, true
		}
	}
	if s.Paused {
		all.refuse("", "the link is paused; `millrace link resume %s` resumes it", s.Link)
	}
	if s.Problem != "" {
		all.waitFor("", "%s", s.Problem)
	}
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			r.Behind += *cmp.Or(p.Behind, new(int64))
		}
		r.BehindMs = max(r.BehindMs, t.BehindMs)
		named := slices.ContainsFunc(all, func(f Finding) bool { return f.Topic == t.Topic && f.Blocks })
		if !named && !s.Paused {
			checkStandbyTopic(&all, t)
		}
	}
	for _, g := range s.Groups {
		compared := strings.HasPrefix(g.Note, linkproto.LeftAlone)
		if g.Pending > 0 && !compared && !linkproto.OffsetsAdvance(g.Note) {
			all.waitFor("", "the group %s: %s", g.Group, g.Note)
		}
	}
	r.Findings = append([]Finding{}, all...)
	r.Ready = len(blocking(all)) == 0
	return r
}

func checkStandbyTopic(all *findings, t Topic) {
	switch lag := time.Duration(t.BehindMs) * time.Millisecond; {
	case t.State == NotCopied, t.State == Stopped, t.State == Paused:
		all.refuse(t.Topic, "%s", cmp.Or(t.Note, "the copy is "+string(t.State)))
	case t.State != Copying:
		all.waitFor(t.Topic, "%s", cmp.Or(t.Note, "the copy is "+string(t.State)))
	case t.Behind == nil:
		all.waitFor(t.Topic, "the lag of the copy is unknown")
	case lag > linkproto.MaxStandbyLag:
		all.waitFor(t.Topic, "the copy is %s behind", lag.Round(time.Second))
	}
}
