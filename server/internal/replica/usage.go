package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/census"
)

// Usage returns the last use of a topic on this node; nil if the node has had no replica of it.
func (m *Manager) Usage(id kafka.TopicID) *census.Topic {
	if t := m.topics.byID(id); t != nil {
		return t.usage
	}
	return nil
}

// mayHaveMissedUsage reports whether a change of role leaves a use of the partition unknown to its replicas: this replica is new, or
// another one has gone. A new leader or a new order of the same replicas does not.
func mayHaveMissedUsage(old, next *role) bool {
	return len(old.replicas) == 0 || slices.ContainsFunc(old.replicas, func(id int32) bool { return !slices.Contains(next.replicas, id) })
}

// notePolls counts a consumer's fetch as a use of each topic that it has tried to read. The fetches of followers are no use.
func (m *Manager) notePolls(req *FetchRequest, now time.Time) {
	if req.ReplicaID >= 0 {
		return
	}
	req.session.PollIdleTopics(func(name string) {
		if t := m.topics.byName(name); t != nil {
			t.usage.Polled(req.Client, now)
		}
	})
	var last *topic
	for i := range req.Responses {
		if p := req.Responses[i].counts; p != nil && p.topic != last {
			last = p.topic
			last.usage.Polled(req.Client, now)
		}
	}
}
