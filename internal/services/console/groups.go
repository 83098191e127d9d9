package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func (c *Console) groupRoutes() []route {
	return []route{
		jsonRoute("GET /api/groups", anyRight, c.listGroups),
		jsonRoute("GET /api/topics/{topic}/groups", viewTopic, c.groupsOfTopic),
		jsonRoute("GET /api/groups/{group}", viewGroup, c.showGroup),
		jsonRoute("GET /api/groups/{group}/explain", viewGroup, c.explainGroup),
		jsonRoute("DELETE /api/groups/{group}", manageGroup, c.deleteGroup).on(c.groupBasis),
		jsonRoute("POST /api/groups/{group}/reset", viewGroup, c.resetGroup).on(c.resetBasis), // resetGroup checks the right to reset
		jsonRoute("DELETE /api/groups/{group}/offsets", manageGroup, c.deleteGroupOffsets).on(c.groupBasis),
	}
}

// groupLine is a group in lists. Unknown values are null.
type groupLine struct {
	Name        string   `json:"name"`
	Type        string   `json:"type"`     // classic, consumer, share or streams
	Protocol    string   `json:"protocol"` // of classic groups: consumer, connect or another
	State       string   `json:"state"`
	Members     *int     `json:"members"`
	Topics      []string `json:"topics"`
	Lag         *int64   `json:"lag"` // counts partitions without a commit from their start; the pages show the totalLine instead
	Coordinator int32    `json:"coordinator"`
	totalLine
	paceLine
}

// totalLine is the JSON form of a grouplag.Total.
type totalLine struct {
	CommittedLag  *int64 `json:"committedLag"` // null if no partition has been measured
	WithoutCommit int64  `json:"withoutCommit"`
}

func (t *totalLine) add(other totalLine) {
	if other.CommittedLag != nil {
		t.CommittedLag = new(*cmp.Or(t.CommittedLag, new(int64)) + *other.CommittedLag)
	}
	t.WithoutCommit += other.WithoutCommit
}

// totalOf returns the total of some partitions of a group.
func totalOf(g *groups.Group, lags ...groups.Lag) totalLine {
	total := g.Total(lags)
	if total.WithoutCommit == 0 && !slices.ContainsFunc(lags, func(l groups.Lag) bool { return l.Behind != nil }) {
		return totalLine{}
	}
	return totalLine{&total.Lag, total.WithoutCommit}
}

// group is the answer of GET /api/groups/{group}.
type group struct {
	groupLine
	Assignor   string       `json:"assignor"`
	Epoch      *int32       `json:"epoch"`
	MemberList []memberLine `json:"memberList"`
	Offsets    []offsetLine `json:"offsets"`
	Internal   []string     `json:"internal"` // topics that a streams group writes and reads itself; a reset leaves them out
}

type memberLine struct {
	ID         string            `json:"id"`
	Instance   *string           `json:"instance"`
	Client     string            `json:"client"`
	Host       string            `json:"host"`
	Assignment []topicPartitions `json:"assignment"`
	Standby    []string          `json:"standby"` // tasks of a streams group that the member keeps a copy of, as SUBTOPOLOGY_PARTITION
}

type topicPartitions struct {
	Topic      string `json:"topic"`
	Partitions idList `json:"partitions"`
}

type offsetLine struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Committed *int64  `json:"committed"`
	End       *int64  `json:"end"`
	Lag       *int64  `json:"lag"`
	Waiting   int64   `json:"waiting,omitempty"` // the part of the lag that waits for a retry
	Member    *string `json:"member"`            // the id of the one that has the partition
	totalLine
}

// listGroups lists the groups, or with attention=true those with a problem. The totals are of all.
func (c *Console) listGroups(r *call) (any, error) {
	c.requestSamples()
	all, err := c.allGroups(r.ctx)
	if err != nil {
		return nil, err
	}
	var v struct {
		Groups  []groupLine `json:"groups"`
		Total   int         `json:"total"`
		Lag     int64       `json:"lag"`
		Workers bool        `json:"workers"` // a group of Connect workers has members
		totalLine
	}
	v.Groups = []groupLine{}
	v.CommittedLag = new(int64)
	attention := r.URL.Query().Get("attention") == "true"
	for _, g := range all {
		if v.Workers = v.Workers || runsConnectors(g); !r.may(viewGroup, g.Name) {
			continue
		}
		v.Total, v.Lag = v.Total+1, v.Lag+*cmp.Or(g.Lag, new(int64))
		v.add(g.totalLine)
		if f := g.Finding; !attention || f != nil && !f.Healthy() {
			v.Groups = append(v.Groups, g.groupLine)
		}
	}
	return v, nil
}

func (c *Console) allGroups(ctx context.Context) ([]*group, error) {
	return c.groups.get(ctx, c.refreshes, c.fetchGroups)
}

// groupsOfTopic lists the groups that read a topic, with their lag there.
func (c *Console) groupsOfTopic(r *call) (any, error) {
	t, err := c.topic(r)
	if err != nil {
		return nil, err
	}
	c.requestSamples()
	all, err := c.allGroups(r.ctx)
	if err != nil {
		return nil, err
	}
	list := []groupLine{}
	for _, g := range all {
		if !slices.Contains(g.Topics, t.Topic) || !r.may(viewGroup, g.Name) {
			continue
		}
		line := g.groupLine
		line.Lag = lagOf(g.Offsets, t.Topic)
		line.totalLine = totalLine{}
		for _, o := range g.Offsets {
			if o.Topic == t.Topic {
				line.add(o.totalLine)
			}
		}
		list = append(list, line)
	}
	return map[string]any{"groups": list}, nil
}

// lagOf sums up the lag in a topic, or in all for "". It is null where no partition has one.
func lagOf(offsets []offsetLine, topic string) *int64 {
	var sum *int64
	for _, o := range offsets {
		if o.Lag == nil || topic != "" && o.Topic != topic {
			continue
		}
		if sum == nil {
			sum = new(int64)
		}
		*sum += *o.Lag
	}
	return sum
}

func (c *Console) showGroup(r *call) (any, error) {
	c.requestSamples()
	g, _, err := c.backlogNow(r.ctx, r.PathValue("group"))
	if err != nil {
		return nil, err
	}
	c.fetchAssessments(r.ctx, g)
	c.readTails(r.ctx, g)
	return newGroup(g, c.watch.pace(g)), nil
}

// fetchAssessments asks the coordinators for their assessments. For the groups that the console must evaluate itself, it adds what their
// offsets do not show.
func (c *Console) fetchAssessments(ctx context.Context, backlogs ...backlog) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	all := make([]*groups.Group, len(backlogs))
	for i, g := range backlogs {
		all[i] = g.Group
	}
	groups.FetchAssessments(ctx, c.client, all...)
	var unjudged, running [][]groups.Lag
	for _, g := range backlogs {
		if g.Assessed(g.lags) {
			continue
		}
		unjudged = append(unjudged, g.lags)
		if len(g.Members) > 0 {
			running = append(running, g.lags)
		}
	}
	groups.FindOutOfRange(ctx, c.client, unjudged...)
	groups.FindOpenTransactions(ctx, c.client, running...)
	for _, lags := range running {
		c.watch.markDrained(lags)
	}
}

// backlogNow reads one group and the topics that it reads. Those that were deleted are missing.
func (c *Console) backlogNow(ctx context.Context, name string) (backlog, kadm.TopicDetails, error) {
	g, err := c.findGroup(ctx, name)
	if err != nil {
		return backlog{}, nil, err
	}
	c.fill(ctx, g)
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	m, err := c.cluster(ctx)
	if err != nil {
		return backlog{}, nil, err
	}
	only := make(kadm.TopicDetails)
	for _, name := range g.Reads() {
		if t, exists := m.Topics[name]; exists {
			only[name] = t
		}
	}
	logs, err := c.offsetsOf(ctx, only)
	if err != nil {
		return backlog{}, nil, err
	}
	return backlog{g, g.Backlog(only, logs.starts, logs.ends)}, only, nil
}

// findGroup finds one group, of whatever type, as it is now.
func (c *Console) findGroup(ctx context.Context, name string) (*groups.Group, error) {
	all, err := groups.List(ctx, c.client, nil, nil)
	if g := groups.Find(all, name); g != nil || err != nil {
		return g, err
	}
	return nil, errNoGroup.with("There is no group %s.", name)
}

func (c *Console) fetchGroups(ctx context.Context) ([]*group, error) {
	logs, err := c.offsets.get(ctx, c.refreshes, c.fetchOffsets) // first, so that topics have rates while a coordinator is away
	if err != nil {
		return nil, err
	}
	all, err := groups.List(ctx, c.client, nil, nil)
	if err != nil {
		return nil, err
	}
	c.fill(ctx, all...)
	backlogs := make([]backlog, len(all))
	for i, g := range all {
		backlogs[i] = backlog{g, g.Backlog(logs.topics, logs.starts, logs.ends)}
	}
	c.fetchAssessments(ctx, backlogs...)
	c.watch.sawGroups(backlogs, time.Now())
	c.readTails(ctx, backlogs...)
	list := make([]*group, len(all))
	for i, g := range backlogs {
		list[i] = newGroup(g, c.watch.pace(g))
	}
	return list, nil
}

// fill asks the coordinators for members and offsets. Values stay null where a coordinator does not answer, or the console has no permission.
func (c *Console) fill(ctx context.Context, all ...*groups.Group) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { groups.Describe(ctx, c.groupClient.Client(), all...) })
	groups.FetchOffsets(ctx, c.groupClient.Client(), all...)
	wg.Wait()
	for _, g := range all {
		g.SortMembers() // before Backlog takes their addresses
	}
}

func newGroup(from backlog, pace paceLine) *group {
	g := &group{Assignor: from.Assignor, Epoch: from.Epoch, MemberList: []memberLine{}, Offsets: []offsetLine{}, Internal: append([]string{}, from.Internal...),
		groupLine: groupLine{Name: from.Name, Type: from.Type, Protocol: from.Protocol, State: from.State, Topics: from.Reads(),
			Coordinator: from.Coordinator.NodeID, paceLine: pace}}
	if from.Err == nil {
		g.Members = new(len(from.Members))
	}
	for _, m := range from.Members {
		line := memberLine{ID: m.ID, Instance: m.Instance, Client: m.Client, Host: m.Host, Assignment: byTopic(m.Assigned)}
		if m.Tasks != nil {
			line.Standby = append(line.Standby, m.Tasks.Standby...)
		}
		g.MemberList = append(g.MemberList, line)
	}
	for _, l := range from.lags {
		line := offsetLine{Topic: l.Topic, Partition: l.Partition, Committed: l.At, End: l.End, Lag: l.Behind, Waiting: l.Waiting,
			totalLine: totalOf(from.Group, l)}
		if len(l.Members) > 0 && from.Type != groups.Share { // there a partition has several members
			line.Member = &l.Members[0].ID
		}
		g.Offsets = append(g.Offsets, line)
	}
	g.Lag = lagOf(g.Offsets, "")
	g.totalLine = totalOf(from.Group, from.lags...)
	return g
}

func byTopic(partitions []kafka.TopicPartition) []topicPartitions {
	all, topics := []topicPartitions{}, offsets.ByTopic(partitions)
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		all = append(all, topicPartitions{topic, topics[topic]})
	}
	return all
}

// groupBasis has the committed offsets of a group, or those of the parameter topic. Its lag may grow meanwhile.
func (c *Console) groupBasis(r *call) (basis, error) {
	now, _, err := c.backlogNow(r.ctx, r.PathValue("group"))
	if err != nil {
		return basis{}, err
	}
	if err := cmp.Or(now.Err, now.OffsetsErr); err != nil {
		return basis{}, err
	}
	g, committed := newGroup(now, paceLine{}), map[string]int64{}
	if topic := r.URL.Query().Get("topic"); topic != "" {
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o offsetLine) bool { return o.Topic != topic })
	}
	for _, o := range g.Offsets {
		if o.Committed != nil {
			committed[fmt.Sprint(o.Topic, "/", o.Partition)] = *o.Committed
		}
	}
	return basis{what: "The group " + g.Name, shown: g, fixed: committed}, nil
}

func (c *Console) deleteGroup(r *call) (any, error) {
	name := r.PathValue("group")
	defer c.changed()
	return emptyResponse{}, groups.Delete(r.ctx, c.groupClient.Client(), name)[name]
}

// deleteGroupOffsets deletes the committed offsets of a topic.
func (c *Console) deleteGroupOffsets(r *call) (any, error) {
	name, topic := r.PathValue("group"), r.URL.Query().Get("topic")
	if topic == "" {
		return nil, errInvalid.with("The parameter topic is missing.")
	}
	g, err := c.findGroup(r.ctx, name)
	if err != nil {
		return nil, err
	}
	if groups.FetchOffsets(r.ctx, c.groupClient.Client(), g); g.OffsetsErr != nil {
		return nil, g.OffsetsErr
	}
	set := make(kadm.TopicsSet)
	for tp := range g.Offsets {
		if tp.Topic == topic {
			set.Add(topic, tp.Partition)
		}
	}
	if len(set) == 0 {
		return nil, errNotFound.with("Group %s has committed no offsets of topic %s.", name, topic)
	}
	defer c.changed()
	if g.Type == groups.Share {
		deleted, err := c.groupAdmin().DeleteShareGroupOffsets(r.ctx, name, topic)
		if err == nil {
			err = deleted.Error()
		}
		return emptyResponse{}, err
	}
	deleted, err := c.groupAdmin().DeleteOffsets(r.ctx, name, set)
	if err != nil {
		return nil, err
	}
	var done []kafka.TopicPartition
	for _, p := range slices.Sorted(maps.Keys(deleted[topic])) {
		if deleted[topic][p] == nil {
			done = append(done, kafka.TopicPartition{Topic: topic, Partition: p})
		}
	}
	return emptyResponse{}, afterPartitions(deleted.Error(), "deleted", done)
}
