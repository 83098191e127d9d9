package streams

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// balancer is the group's partition assignor, which distributes tasks with assign. It tells the group leader what each member has, and tells the
// members where the tasks are.
type balancer struct{ w *worker }

// wishes is the user data of a member's subscription, which the member sends to the group leader.
type wishes struct {
	Process string           `json:"process"`
	Address string           `json:"address,omitempty"`
	Writer  string           `json:"writer,omitempty"` // the transactional id
	Active  []taskID         `json:"active,omitempty"`
	Kept    map[taskID]int64 `json:"kept,omitempty"`
	Layout  string           `json:"layout,omitempty"` // see layoutHash
	Orders  bool             `json:"orders,omitempty"` // it can take part in the protocol of reorder.go
}

// orders is the user data of an assignment, which the group leader sends to a member.
type orders struct {
	Standby []taskID `json:"standby,omitempty"`
	Warm    []taskID `json:"warm,omitempty"`    // copies that shall run here when they have caught up
	Writers []string `json:"writers,omitempty"` // the transactional ids of all members
	routes

	Ordered bool   `json:"ordered,omitempty"` // all members order repartitioned records
	Layout  string `json:"layout,omitempty"`  // of the leader
	For     string `json:"for,omitempty"`     // the layout that the member has named
}

// routes says where the partitions of stores can be queried.
type routes struct {
	Hosts  map[taskID]string `json:"hosts,omitempty"`
	Stores map[string]int    `json:"stores,omitempty"` // their subtopologies in the leader's version
	// Token is the secret that a scan requires, so that only members of the group can list a store. The leader chooses it. It is empty
	// until the instance has joined.
	Token string `json:"token,omitempty"`
}

// permitsScan reports whether a caller with a token may list a store.
func (r routes) permitsScan(token string) bool {
	return r.Token != "" && subtle.ConstantTimeCompare([]byte(token), []byte(r.Token)) == 1
}

func (r routes) hostOf(store string, id taskID) string {
	if group, known := r.Stores[store]; known {
		return r.Hosts[taskID{group, id.partition}]
	}
	return ""
}

func (balancer) ProtocolName() string { return "millrace-streams" }
func (balancer) IsCooperative() bool  { return false }

func (b balancer) JoinGroupMetadata(interests []string, current map[string][]int32, generation int32) []byte {
	b.w.revokeAll()
	data, _ := json.Marshal(b.w.wishes())
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version, meta.Topics, meta.UserData = 3, interests, data
	for topic, partitions := range current {
		owned := kmsg.NewConsumerMemberMetadataOwnedPartition()
		owned.Topic, owned.Partitions = topic, partitions
		meta.OwnedPartitions = append(meta.OwnedPartitions, owned)
	}
	meta.Generation = generation
	return meta.AppendTo(nil)
}

func (b balancer) ParseSyncAssignment(assignment []byte) (map[string][]int32, error) {
	var got kmsg.ConsumerMemberAssignment
	if err := got.ReadFrom(assignment); err != nil {
		return nil, err
	}
	var o orders
	if len(got.UserData) > 0 {
		if err := json.Unmarshal(got.UserData, &o); err != nil {
			return nil, fmt.Errorf("reading the assignment: %w", err)
		}
	}
	if o.For != "" && o.For != b.w.layout { // a static member has got the assignment of the version that it replaces
		b.w.outdated.Store(true)
		o, got.Topics = orders{}, nil
	}
	if o.Layout != "" && o.Layout != b.w.layout {
		// Verdict: harmless.
		b.w.app.warn("", "streams: this instance has no tasks while the group's leader runs a version with other source topics or "+
			"stores; complete the rolling upgrade of the application")
	}
	// The leader also assigns the tasks of partitions that were added since this instance has started.
	unknown := func(id taskID) bool { return id.partition >= b.w.instance.tasks[id.group] }
	o.Standby, o.Warm = slices.DeleteFunc(o.Standby, unknown), slices.DeleteFunc(o.Warm, unknown)
	b.w.obey(o)
	topics := map[string][]int32{}
	for _, t := range got.Topics {
		topics[t.Topic] = t.Partitions
	}
	return topics, nil
}

func (b balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	p, topics := &partition{w: b.w, said: map[string]wishes{}}, map[string]struct{}{}
	for _, m := range members {
		var meta kmsg.ConsumerMemberMetadata
		if err := meta.ReadFrom(m.ProtocolMetadata); err != nil {
			return nil, nil, err
		}
		var says wishes
		if err := json.Unmarshal(meta.UserData, &says); err != nil {
			return nil, nil, fmt.Errorf("reading what member %s has: %w", m.MemberID, err)
		}
		for _, t := range meta.Topics {
			topics[t] = struct{}{}
		}
		p.said[m.MemberID] = says
		if says.Layout == b.w.layout { // a member of another version gets no tasks until the leader has that version
			p.members = append(p.members, member{m.MemberID, says.Process, says.Active, says.Kept})
		}
		if says.Writer != "" {
			p.writers = append(p.writers, says.Writer)
		}
	}
	return p, topics, nil
}

// partition is one rebalance at the leader.
type partition struct {
	w       *worker
	members []member          // those that get tasks
	said    map[string]wishes // by all members
	writers []string
}

type plan []kmsg.SyncGroupRequestGroupAssignment

func (p plan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment { return p }

func (p *partition) Balance(counts map[string]int32) kgo.IntoSyncAssignment {
	topics := map[int][]string{}
	var tasks []taskID
	for topic, n := range p.w.sources {
		topics[n.group] = append(topics[n.group], topic)
	}
	for group, names := range topics {
		slices.Sort(names)
		greatest := int32(0)
		for _, name := range names {
			greatest = max(greatest, counts[name])
		}
		for i := range greatest {
			tasks = append(tasks, taskID{group, i})
		}
	}
	p.w.endWriters(p.writers)
	shares := assign(p.members, tasks, func(t taskID) bool { return p.w.stateful[t.group] }, p.w.config.Standbys)
	o := orders{routes: routes{map[taskID]string{}, map[string]int{}, rand.Text()}, Writers: p.writers, Ordered: true, Layout: p.w.layout}
	for _, s := range p.w.top.logged() {
		o.Stores[s.name] = s.nodes[0].group
	}
	for id, says := range p.said {
		o.Ordered = o.Ordered && says.Orders
		shares[id] = cmp.Or(shares[id], &share{})
	}
	for id, s := range shares {
		for _, t := range s.active {
			if p.said[id].Address != "" {
				o.Hosts[t] = p.said[id].Address
			}
		}
	}
	var result plan
	for _, id := range slices.Sorted(maps.Keys(shares)) {
		s, given := shares[id], map[string][]int32{}
		for _, t := range s.active {
			for _, topic := range topics[t.group] {
				if t.partition < counts[topic] {
					given[topic] = append(given[topic], t.partition)
				}
			}
		}
		assignment := kmsg.NewConsumerMemberAssignment()
		for _, topic := range slices.Sorted(maps.Keys(given)) {
			t := kmsg.NewConsumerMemberAssignmentTopic()
			t.Topic, t.Partitions = topic, given[topic]
			assignment.Topics = append(assignment.Topics, t)
		}
		o.Standby, o.Warm, o.For = s.standby, s.warm, p.said[id].Layout
		assignment.UserData, _ = json.Marshal(o)
		member := kmsg.NewSyncGroupRequestGroupAssignment()
		member.MemberID, member.MemberAssignment = id, assignment.AppendTo(nil)
		result = append(result, member)
	}
	return result
}
