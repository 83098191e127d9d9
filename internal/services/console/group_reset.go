package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// resetRequest is the body of a reset.
type resetRequest struct {
	// Topics is null for all topics in which the group has committed offsets, except the internal topics of a streams group. A topic without a
	// list of partitions stands for all its partitions.
	Topics []topicPartitions `json:"topics"`
	To     string            `json:"to"`    // earliest, latest, offset, time, shift or offsets
	Value  *int64            `json:"value"` // the offset, the milliseconds since 1970, or by how many records
	DryRun bool              `json:"dryRun"`
	// CommittedOnly leaves out the partitions without a committed offset, as `millrace group reset` does by default.
	CommittedOnly bool `json:"committedOnly"`
	// Offsets replaces Topics for to=offsets, by which a page applies the offsets of its preview.
	Offsets []partitionOffset `json:"offsets"`
}

type partitionOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// resetView is the response to a reset.
type resetView struct {
	Offsets []resetLine       `json:"offsets"`
	LeftOut []topicPartitions `json:"leftOut,omitempty"` // because of committedOnly
}

type resetLine struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    *int64 `json:"before"`
	Start     int64  `json:"start"` // the log start offset, which stands in for a missing committed offset
	After     int64  `json:"after"`
	Skipped   int64  `json:"skipped,omitempty"` // unread offsets that the reset passes
	Clamped   bool   `json:"clamped,omitempty"` // the offset that was asked for is outside the log
	End       int64  `json:"end"`
}

// plannedReset is a reset that has not been committed.
type plannedReset struct {
	group *groups.Group
	plan  groups.Plan
	view  resetView
	ids   map[string]kadm.TopicID // of the topics of the plan
}

// resetGroup sets the offsets of a group. Offsets outside the log become its start or its end.
func (c *Console) resetGroup(r *call) (any, error) {
	var request resetRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if !request.DryRun && r.readOnly {
		return nil, r.require(manageGroup, r.PathValue("group"))
	}
	reset, err := c.prepareReset(r, request)
	if err != nil {
		return nil, err
	}
	if request.DryRun {
		return reset.view, nil
	}
	refused, err := groups.Commit(r.ctx, c.groupAdmin(), reset.group, reset.plan.Offsets())
	if len(refused) > 0 {
		err = refused[0].Err
		done := reset.plan.Offsets()
		for _, p := range refused {
			delete(done, p.TopicPartition)
		}
		err = afterPartitions(err, "reset", done.Sorted())
	}
	c.changed()
	return reset.view, err
}

// afterPartitions adds to an error the partitions whose offsets the same request has changed.
func afterPartitions(err error, verb string, changed []kafka.TopicPartition) error {
	if len(changed) == 0 {
		return err
	}
	var names []string
	for _, t := range byTopic(changed) {
		names = append(names, fmt.Sprint(t.Topic, " ", t.Partitions))
	}
	return partial.After(err, "the offsets of %s were %s", strings.Join(names, ", "), verb)
}

// resetBasis has the committed offsets that a reset replaces. The ends of the partitions may move meanwhile.
func (c *Console) resetBasis(r *call) (basis, error) {
	var request resetRequest
	if err := r.decode(&request); err != nil {
		return basis{}, err
	}
	reset, err := c.prepareReset(r, request)
	if err != nil {
		return basis{}, err
	}
	before := map[string]*int64{}
	for _, s := range reset.plan {
		before[fmt.Sprint(s.Topic, "/", s.Partition, "/", reset.ids[s.Topic])] = s.Before
	}
	return basis{what: "The group " + reset.group.Name, shown: reset.view, fixed: before}, nil
}

// check validates a request, and derives its topics from its offsets.
func (request *resetRequest) check() error {
	needs := request.To == "offset" || request.To == "time" || request.To == "shift"
	switch {
	case !needs && request.To != "earliest" && request.To != "latest" && request.To != "offsets":
		return errInvalid.with("to is %q; it is earliest, latest, offset, time, shift or offsets.", request.To)
	case needs != (request.Value != nil):
		return errInvalid.with("value goes with offset, time and shift, and with nothing else.")
	case (request.To == "offsets") != (request.Offsets != nil), request.Offsets != nil && request.Topics != nil:
		return errInvalid.with("offsets goes with to=offsets, and replaces topics.")
	case request.Offsets != nil:
		request.Topics = byTopic(request.target().Offsets.Sorted())
	}
	return nil
}

func (c *Console) prepareReset(r *call, request resetRequest) (*plannedReset, error) {
	if err := request.check(); err != nil {
		return nil, err
	}
	name := r.PathValue("group")
	g, err := c.findGroup(r.ctx, name)
	if err != nil {
		return nil, err
	}
	if !g.Idle() && !request.DryRun {
		return nil, &problem{409, "NON_EMPTY_GROUP", fmt.Sprintf("Group %s has members (its state is %s); stop them, then reset it.", name, g.State)}
	}
	if g.Type == groups.Streams && request.Topics == nil { // for its internal topics
		groups.Describe(r.ctx, c.groupClient.Client(), g)
	}
	groups.FetchOffsets(r.ctx, c.groupClient.Client(), g)
	if err := cmp.Or(g.Err, g.OffsetsErr); err != nil {
		return nil, err
	}
	for _, t := range request.Topics { // the preview shows offsets
		if err := r.require(viewTopic, t.Topic); err != nil && !slices.Contains(g.Topics(), t.Topic) {
			return nil, err
		}
	}
	m, err := c.clusterNow(r.ctx)
	if err != nil {
		return nil, err
	}
	scope, err := resetScope(m, request, g)
	if err != nil {
		return nil, err
	}
	var leftOut []kafka.TopicPartition
	if request.CommittedOnly {
		scope, leftOut = g.SplitByCommit(scope)
	}
	if len(scope) == 0 && request.CommittedOnly {
		return nil, errInvalid.with("The group has no committed offset in these partitions, so the reset would leave out all of them.")
	}
	reset := &plannedReset{group: g, view: resetView{Offsets: []resetLine{}, LeftOut: byTopic(leftOut)}, ids: map[string]kadm.TopicID{}}
	reset.plan, err = c.planReset(r.ctx, g, scope, request.target())
	for _, s := range reset.plan {
		reset.ids[s.Topic] = m.Topics[s.Topic].ID
		reset.view.Offsets = append(reset.view.Offsets, resetLine{s.Topic, s.Partition, s.Before, s.Start, s.After, s.Skipped(), s.Wanted != s.After, s.End})
	}
	return reset, err
}

// resetScope returns the partitions that a request selects. Where no topics are named, internal ones are left out.
func resetScope(m kadm.Metadata, request resetRequest, g *groups.Group) ([]kafka.TopicPartition, error) {
	if request.Topics == nil {
		for _, topic := range g.Topics() {
			if m.Topics.Has(topic) && !slices.Contains(g.Internal, topic) {
				request.Topics = append(request.Topics, topicPartitions{Topic: topic})
			}
		}
		if len(request.Topics) == 0 {
			return nil, errInvalid.with("The group has committed no offsets; set topics to the topics to reset.")
		}
	}
	var scope []kafka.TopicPartition
	for _, t := range request.Topics {
		detail, exists := m.Topics[t.Topic]
		if !exists {
			return nil, errNoTopic.with("There is no topic %s.", t.Topic)
		}
		if len(t.Partitions) == 0 {
			t.Partitions = detail.Partitions.Numbers()
		}
		for _, p := range t.Partitions {
			if _, exists := detail.Partitions[p]; !exists {
				return nil, errNoTopic.with("Topic %s has no partition %d.", t.Topic, p)
			}
		}
		scope = append(scope, offsets.Partitions(t.Topic, t.Partitions...)...)
	}
	return scope, nil
}

func (c *Console) planReset(ctx context.Context, g *groups.Group, scope []kafka.TopicPartition, target groups.Target) (groups.Plan, error) {
	plan, err := g.PlanReset(ctx, offsets.Leaders{Client: c.client}, scope, target)
	if silent, ok := errors.AsType[*offsets.Error](err); ok && kafkaerr.Starting(err) {
		return nil, errCluster.with("The leader of partition %d of %s does not answer.", silent.Partition, silent.Topic)
	}
	if beyond, is := errors.AsType[groups.BeyondEnd](err); is {
		return nil, errInvalid.with("The %v.", beyond)
	}
	return plan, err
}

func (request *resetRequest) target() groups.Target {
	if request.To == "offsets" {
		given := offsets.Map{}
		for _, o := range request.Offsets {
			given[kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Offset
		}
		return groups.Target{To: offsets.Position{Kind: offsets.Start}, Offsets: given}
	}
	if request.To == "shift" { // the console counts a partition without an offset as unread
		return groups.Target{Shift: request.Value, Uncommitted: &offsets.Position{Kind: offsets.Start}}
	}
	kinds := map[string]offsets.Kind{"earliest": offsets.Start, "latest": offsets.End, "offset": offsets.Offset, "time": offsets.Time}
	return groups.Target{To: offsets.Position{Kind: kinds[request.To], N: *cmp.Or(request.Value, new(int64))}}
}
