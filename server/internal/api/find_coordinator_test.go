package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The topics of the coordinators are created once, when the first client comes, and keep the replicas that they get then. A broker that is down at
// that time, or has yet to register for the first time, must not leave them with fewer.
func TestReplicasOfInternalTopics(t *testing.T) {
	for _, test := range []struct {
		what         string
		live, fenced []int32
		voters       []int32
		n            int16
		more         bool
	}{
		{"a single node", []int32{1}, nil, []int32{1}, 1, false},
		{"three nodes", []int32{1, 2, 3}, nil, []int32{1, 2, 3}, 3, false},
		{"three nodes, two of them down", []int32{1}, []int32{2, 3}, []int32{1, 2, 3}, 3, false},
		{"three nodes that start", []int32{1}, []int32{2}, []int32{1, 2, 3}, 2, true},
		{"two brokers, and controllers that are none", []int32{1, 2}, nil, []int32{11, 12, 13}, 2, false},
		{"four brokers, of which three vote", []int32{1, 2, 4}, nil, []int32{1, 2, 3}, 3, false},
	} {
		g := newGate(t)
		for _, id := range append(test.live, test.fenced...) {
			g.apply(&wire.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: int64(id), Fenced: id != 1 && len(test.fenced) > 0})
		}
		g.apply(&wire.RegisterBrokerRecord{BrokerID: 9, BrokerEpoch: 9, LogDirs: []kafka.DirectoryID{{1}}, Fenced: true},
			&wire.BrokerRegistrationChangeRecord{BrokerID: 9, BrokerEpoch: 9, CordonedLogDirs: []kafka.DirectoryID{{1}}}) // which takes no replicas
		if n, more := internalReplicas(g.image, 3, test.voters, 1); n != test.n || more != test.more {
			t.Errorf("%s: %d replicas, more brokers to come: %v; want %d, %v", test.what, n, more, test.n, test.more)
		}
	}
}
