package balance

import (
	"math"
	"math/rand/v2"

	"github.com/millrace-io/millrace/internal/kafka"
)

// A topic that is idle today may be busy tomorrow. So a new broker gets a part of each topic, and then leads its share of each.

// topics counts what the brokers have of each topic. A decision makes it only when something is to move.
type topics struct {
	of    []int32   // the topic of each partition, as an index
	parts [][]int32 // by topic
	// leads is nil until countLeads.
	holds, leads map[topicOn]int
}

// topicOn is a topic and a broker, as indexes.
type topicOn struct{ topic, broker int32 }

func (m *model) byTopic() *topics {
	if m.topics != nil {
		return m.topics
	}
	t, index := &topics{of: make([]int32, len(m.parts)), holds: make(map[topicOn]int)}, make(map[kafka.TopicID]int32)
	for i := range m.parts {
		id := m.Partitions[i].At.TopicID
		topic, known := index[id]
		if !known {
			topic = int32(len(index))
			index[id] = topic
			t.parts = append(t.parts, nil)
		}
		t.of[i] = topic
		t.parts[topic] = append(t.parts[topic], int32(i))
		for _, on := range m.parts[i].slots {
			t.count(int32(i), &m.brokers[on.broker], 1)
		}
	}
	m.topics = t
	return t
}

// count notes that a broker gets or loses a replica of a partition.
func (t *topics) count(i int32, b *broker, change int) {
	if t != nil {
		t.holds[topicOn{t.of[i], b.at}] += change
	}
}

// wanted is a factor up to 1 for the score of a move to a new broker. It is high for a topic of which the source has much, and the
// target little, for their shares.
func (m *model) wanted(i int32, from, to *broker) float64 {
	if to.State != Fill {
		return 1
	}
	t := m.byTopic()
	keeps, gets := t.held(i, from, -1), t.held(i, to, 0)
	return keeps / (keeps + gets)
}

// held returns how many replicas of the topic of partition i a broker has after a change, divided by its fair share. A hash between
// 0 and 1 is added to the count. Otherwise the topics with at most one replica a broker would all come first, or all last.
func (t *topics) held(i int32, b *broker, change int) float64 {
	hash := (float64(rand.NewPCG(uint64(t.of[i]), uint64(b.ID)).Uint64()) + 1) / math.MaxUint64
	return (float64(max(t.holds[topicOn{t.of[i], b.at}]+change, 0)) + hash) / b.fair[replicas]
}

// countLeads counts the leaders again. Only lead keeps that count up to date.
func (m *model) countLeads() *topics {
	t := m.byTopic()
	t.leads = make(map[topicOn]int)
	for i := range m.parts {
		t.leads[topicOn{t.of[i], m.parts[i].leader}]++
	}
	return t
}

// led returns how many partitions of the topic of partition i a broker leads.
func (t *topics) led(i int32, b *broker) int { return t.leads[topicOn{t.of[i], b.at}] }

// shareLeaders evens out the number of leaders in each topic, and reports whether more moves are left than one decision may make. Each
// move lowers the sum of the squares of these numbers, so the moves end.
func (m *model) shareLeaders() (more bool) {
	if m.KeepLeaders {
		return false
	}
	m.countServed()
	t, began := m.countLeads(), len(m.moves)
	for i := range m.parts { // a partition counts for its first replica, which gets it back
		if p := &m.parts[i]; len(p.slots) > 0 && p.slots[0].broker != p.leader && m.brokers[p.slots[0].broker].Presence != Gone {
			t.leads[topicOn{t.of[i], p.leader}]--
			t.leads[topicOn{t.of[i], p.slots[0].broker}]++
		}
	}
	for _, parts := range t.parts {
		// The largest differences go first, so that few leaders move between brokers that both have too many.
		for minimum := len(parts); minimum >= 2; {
			before := len(m.moves)
			for _, i := range parts {
				m.shareLeader(i, minimum)
				if m.enough(began, leadersAtOnce) {
					return true
				}
			}
			if len(m.moves) == before {
				minimum = minimum * 3 / 4
			}
		}
	}
	return false
}

// shareLeader moves a partition's leader to the replica that leads the least of its topic, if that is at least this many partitions fewer.
func (m *model) shareLeader(i int32, minimum int) {
	p, t := &m.parts[i], m.topics
	if !m.mayChangeLeader(i) || p.slots[0].broker != p.leader { // a first replica that is away gets the partition back
		return
	}
	from := &m.brokers[p.leader]
	best, to := 0, from
	for position, on := range p.slots {
		b := &m.brokers[on.broker]
		if fewer := t.led(i, to) - t.led(i, b); (fewer > 0 || fewer == 0 && b.served < to.served) && m.mayLead(i, on) {
			best, to = position, b
		}
	}
	if t.led(i, from)-t.led(i, to) >= minimum {
		m.lead(i, best, Why{Reason: TopicLeaders, Broker: from.ID, Other: to.ID, Has: t.led(i, from), OtherHas: t.led(i, to)})
	}
}

// keepsTopicEven is a factor up to 1 for the score of a leader's move for load. A move that makes its topic less even is a second
// choice, and none if the partition is idle.
func (m *model) keepsTopicEven(i int32, from, to *broker) float64 {
	switch {
	case m.topics.led(i, from) > m.topics.led(i, to):
		return 1
	case m.Partitions[i].Served < idleLoad:
		return 0
	}
	return 0.25
}
