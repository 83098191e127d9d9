// Package pace judges from repeated observations whether a group keeps up with its topics. A coordinator observes its own groups, and a
// client those of any Kafka.
package pace

import (
	"strings"

	"github.com/millrace-io/millrace/kafka"
)

// StreamsAssignor is the protocol of Kafka Streams in a classic group.
const StreamsAssignor = "stream"

// Group is a group at one moment.
type Group struct {
	Name, State string
	Streams     bool // it is an application of Kafka Streams, of either protocol
	Members     []Member
}

// OfSink reports whether the group has the name of a sink connector's.
func (g *Group) OfSink() bool { return strings.HasPrefix(g.Name, "connect-") }

// Member is a member of a group.
type Member struct{ ID, Client, Host string }

// Lag is how far a group is behind in one partition. Unknown values are nil.
type Lag struct {
	kafka.TopicPartition
	Members    []Member // several only in a share group
	At         *int64   // the committed offset, or the start offset of a share group
	Unfinished *int64   // in a share group: the records from At on that are neither acknowledged nor archived
	Waiting    int64    // in a share group: the unfinished records that wait for a retry
	Start, End *int64   // of the log

	Behind   *int64 // offsets between the group and the end; in a share group, the unfinished records
	Retained *int64 // the part of Behind that retention has not deleted
}

// Measure sets Behind and Retained.
func (l *Lag) Measure(share bool) {
	if l.Behind = l.Unfinished; !share && l.At != nil && l.End != nil {
		l.Behind = new(max(0, *l.End-*l.At))
	}
	if l.Behind != nil && l.Start != nil && l.End != nil {
		l.Retained = new(min(*l.Behind, max(0, *l.End-*l.Start)))
		if l.Waiting > 0 && *l.At < *l.Start { // finished records follow the deleted one, so the log can be longer than the lag
			l.Retained = new(min(*l.Retained, max(0, *l.Behind-1)))
		}
	}
}

// MeasureWholeLog makes a group without an offset behind by the whole log. Kafka's tools show no lag there, which hides a consumer
// that hangs before its first commit.
func (l *Lag) MeasureWholeLog() {
	if l.At == nil && l.Start != nil && l.End != nil {
		l.Behind = new(max(0, *l.End-*l.Start))
		l.Retained = l.Behind
	}
}
