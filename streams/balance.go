package streams

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// balancer lets the members of the group share tasks by assign. It tells the leader what a member has, and the members
// where the tasks are.
type balancer struct{ w *worker }

// wishes is what a member tells the leader.
type wishes struct {
	Process string           `json:"process"`
	Address string           `json:"address,omitempty"`
	Writer  string           `json:"writer,omitempty"` // the transactional id
	Active  []taskID         `json:"active,omitempty"`
	Kept    map[taskID]int64 `json:"kept,omitempty"`
}

// orders is what the leader tells a member.
type orders struct {
	Standby []taskID          `json:"standby,omitempty"`
	Warm    []taskID          `json:"warm,omitempty"`    // copies that shall run here when they have caught up
	Hosts   map[taskID]string `json:"hosts,omitempty"`   // where the task's stores can be asked
	Writers []string          `json:"writers,omitempty"` // the transactional ids of all members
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
	b.w.obey(o)
	topics := map[string][]int32{}
	for _, t := range got.Topics {
		topics[t.Topic] = t.Partitions
	}
	return topics, nil
}

func (b balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	p, topics := &partition{w: b.w, hosts: map[string]string{}}, map[string]struct{}{}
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
		p.members = append(p.members, member{m.MemberID, says.Process, says.Active, says.Kept})
		p.hosts[m.MemberID] = says.Address
		if says.Writer != "" {
			p.writers = append(p.writers, says.Writer)
		}
	}
	return p, topics, nil
}

// partition is one rebalance at the leader.
type partition struct {
	w       *worker
	members []member
	hosts   map[string]string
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
		most := int32(0)
		for _, name := range names {
			most = max(most, counts[name])
		}
		for i := range most {
			tasks = append(tasks, taskID{group, i})
		}
	}
	p.w.endWriters(p.writers)
	shares := assign(p.members, tasks, func(t taskID) bool { return p.w.stateful[t.group] }, p.w.config.Standbys)
	o := orders{Hosts: map[taskID]string{}, Writers: p.writers}
	for id, s := range shares {
		for _, t := range s.active {
			if p.hosts[id] != "" {
				o.Hosts[t] = p.hosts[id]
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
		o.Standby, o.Warm = s.standby, s.warm
		assignment.UserData, _ = json.Marshal(o)
		member := kmsg.NewSyncGroupRequestGroupAssignment()
		member.MemberID, member.MemberAssignment = id, assignment.AppendTo(nil)
		result = append(result, member)
	}
	return result
}
