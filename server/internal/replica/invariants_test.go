package replica

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestAWrongHighWatermarkIsAViolation(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, n.m.nodeID, n.m.nodeID+1))...)
	n.append("t", 0, 0, "not replicated")
	p := n.m.topics.byID(idT).partition(0)
	p.mu.Lock()
	defer p.mu.Unlock()
	for high, want := range []string{"no increase", "a follower", "ends at 1"} {
		if err := p.checkCommit(int64(high)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the watermark %d: got %v, want %q", high, err, want)
		}
	}
}
