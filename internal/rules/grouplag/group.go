// Package grouplag decides from repeated observations whether a group keeps up with its topics.
//
// A coordinator observes its own groups. Its assessments feed the findings, the metrics and the alerts, and clients ask for them
// (assessments.go). The console applies the same rules to its own observations only where it gets no assessment, as from Apache Kafka.
package grouplag

import (
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// StreamsAssignor is the protocol of Kafka Streams in a classic group.
const StreamsAssignor = "stream"

// Group is a group at one moment.
type Group struct {
	Name, State string
	Streams     bool // it is an application of Kafka Streams, of either protocol
	Members     []Member

	Standalone bool      // no member has ever joined, so its consumers assign partitions themselves
	LastCommit time.Time // only a coordinator knows it; zero in a share group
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
	Start, End *int64   // of the log; End may leave out a tail that has no record for the group
	Exact      bool     // the offset before End is known to be a record, not a transaction marker
	Open       *int64   // the first offset of an open transaction that the group has not passed; End is not above it

	OutOfRange  bool // At is above a high watermark that was read after it. End cannot show that, because it may be older or lower
	Uncompacted bool // the topic is known not to be compacted. A coordinator sets it where At is nil

	Behind   *int64 // offsets between the group and the end; in a share group, the unfinished records
	Retained *int64 // the part of Behind that retention has not deleted
}

// Measure sets Behind and Retained.
func (l *Lag) Measure(share bool) {
	if l.Behind = l.Unfinished; !share && l.At != nil && l.End != nil {
		l.Behind = new(OffsetLag(*l.At, *l.End))
	}
	if l.Behind != nil && l.Start != nil && l.End != nil {
		l.Retained = new(min(*l.Behind, max(0, *l.End-*l.Start)))
		if l.Waiting > 0 && *l.At < *l.Start { // finished records follow the deleted one, so the log can be longer than the lag
			l.Retained = new(min(*l.Retained, max(0, *l.Behind-1)))
		}
	}
}

// slack is how many offsets a healthy consumer may leave uncommitted: the last one may be a transaction marker.
func (l *Lag) slack() int64 {
	if l.Exact {
		return 0
	}
	return 1
}

// MeasureUncommitted sets the lag to the whole log in the partitions where a group has no committed offset, so that Evaluate notices a consumer
// that hangs before its first commit. Users see the Total instead, which keeps these records apart from the lag.
//
// Quix Streams and Faust subscribe to their changelogs and never commit there. So a topic without any offset has no lag if it may be
// compacted and its member also reads a topic that has offsets. A standby member reads nothing else, and is recognized by the name of the topic.
func MeasureUncommitted(lags []Lag) {
	committed, committing := map[string]bool{}, map[string]bool{} // by topic, and by member
	for _, l := range lags {
		if l.At != nil {
			committed[l.Topic] = true
		}
	}
	for _, l := range lags {
		if committed[l.Topic] && len(l.Members) > 0 {
			committing[l.Members[0].ID] = true
		}
	}
	for i := range lags {
		l := &lags[i]
		if l.At != nil || l.Start == nil || l.End == nil {
			continue
		}
		auxiliary := len(l.Members) == 0 || committing[l.Members[0].ID] && !l.Uncompacted || copyrules.MayBeChangelog(l.Topic)
		if len(committed) > 0 && !committed[l.Topic] && auxiliary {
			continue
		}
		l.Behind = new(max(0, *l.End-*l.Start))
		l.Retained = l.Behind
	}
}
