package replica

import (
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// An epoch without records is forgotten when the log cools. A follower with records of an earlier epoch must still learn where to cut.
func TestAnIdleLeaderKnowsWhereEarlierEpochsEnd(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 0)...)
	n.apply(partitionRecord(idT, 0, 3, 1, 2))
	p := n.m.topics.byID(idT).partition(0)
	for _, epoch := range []int32{0, 0, 3} {
		end, err := p.epochEnd(p.currentRole(), epoch)
		check(t, "the end of the epoch", []any{end, err}, []any{EpochEnd{epoch, 0}, nil})
		until(t, "a cold log", p.log.Cool)
	}
}
